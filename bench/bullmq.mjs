// bullmq.mjs - adds jobs and works them off, 50 at a time each; prints as application_load.c does.
//
//     node bullmq.mjs NODE_MODULES_PARENT PORT JOBS QUEUE [RATE]
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";

const AT_ONCE = 50;
const [, , where, port, jobs, name, rate = 0] = process.argv;
const { Queue, Worker } = createRequire(where + "/")("bullmq");
const connection = { host: "127.0.0.1", port: Number(port) };
const queue = new Queue(name, { connection });
const worker = new Worker(name, async () => {}, { connection, concurrency: AT_ONCE });
await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);

let added = 0;
const microseconds = [];
const begun = performance.now();
worker.on("completed", (job) => {
    if (microseconds.push(Math.round((performance.now() - job.data.due) * 1000)) == jobs) {
        const lines = [(performance.now() - begun) / 1000, ...microseconds];
        process.stdout.write(lines.join("\n") + "\n", () => process.exit(0));
    }
});
await Promise.all(Array.from({ length: AT_ONCE }, async () => {
    while (added < jobs) {
        const due = rate > 0 ? begun + added * 1000 / rate : performance.now();
        added++;
        for (let left; (left = due - performance.now()) > 0;) {
            await setTimeout(left);
        }
        await queue.add("job", { due });
    }
}));
