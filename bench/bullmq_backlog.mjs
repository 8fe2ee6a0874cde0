// bullmq_backlog.mjs - adds jobs of 1 kB to a queue without workers, or works them off, 50 at a time.
//
//     node bullmq_backlog.mjs NODE_MODULES_PARENT PORT JOBS add|drain
import { createRequire } from "node:module";

const AT_ONCE = 50;
const [, , where, port, jobs, what] = process.argv;
const { Queue, Worker } = createRequire(where + "/")("bullmq");
const connection = { host: "127.0.0.1", port: Number(port) };
if (what == "add") {
    const queue = new Queue("backlog", { connection });
    const job = { name: "job", data: { text: "x".repeat(1000) } };
    for (let added = 0; added < jobs; added += AT_ONCE) {
        await queue.addBulk(Array(AT_ONCE).fill(job));
    }
    process.exit(0);
}
let done = 0;
new Worker("backlog", async () => {}, { connection, concurrency: AT_ONCE })
    .on("completed", () => ++done == jobs && process.exit(0));
