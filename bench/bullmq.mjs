// bullmq.mjs - adds jobs and works them off, 50 at a time each; prints jobs a second.
//
//     node bullmq.mjs NODE_MODULES_PARENT PORT JOBS QUEUE
import { createRequire } from "node:module";

const AT_ONCE = 50;
const [, , where, port, jobs, name] = process.argv;
const { Queue, Worker } = createRequire(where + "/")("bullmq");
const connection = { host: "127.0.0.1", port: Number(port) };
const queue = new Queue(name, { connection });
const worker = new Worker(name, async () => {}, { connection, concurrency: AT_ONCE });
await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);

let added = 0;
let done = 0;
const begun = performance.now();
worker.on("completed", () => {
    if (++done == jobs) {
        console.log(jobs / (performance.now() - begun) * 1000);
        process.exit(0);
    }
});
await Promise.all(Array.from({ length: AT_ONCE }, async () => {
    while (added < jobs) {
        await queue.add("job", { number: added++ });
    }
}));
