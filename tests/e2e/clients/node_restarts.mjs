// node_restarts.mjs - an application of node-redis that knows one address, and never pauses.
//
//     node node_restarts.mjs NODE_MODULES_PARENT PORT
//
// For each line of input it waits until all of its parts have made progress, and prints what they
// have done and their errors.  The line "end" stops them first.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const [, , where, port] = process.argv;
const { createClient } = createRequire(where + "/")("redis");
const open = () => createClient({
    url: `redis://127.0.0.1:${port}`,
    socket: { reconnectStrategy: 50, connectTimeout: 60000 },
    commandOptions: { timeout: 60000 },
    maintRelaxedCommandTimeout: 60000,
}).on("error", () => {}).connect();

const done = { counted: 0, pushed: 0, popped: 0, timed: 0, heard: 0 };
const errors = [];
let isOver = false;

async function repeat(step, ends = false) {
    while (!(ends && isOver)) {
        await step().catch((error) => errors.push(String(error)));
        await sleep(2);
    }
}

const [client, worker, timed, idle, subscriber] = await Promise.all([1, 2, 3, 4, 5].map(open));
await subscriber.subscribe("news", () => done.heard++);
const writers = [1, 2, 3, 4].map(() =>
    repeat(() => client.incr("count").then(() => done.counted++), true));
writers.push(repeat(async () => {
    await Promise.all([client.rPush("jobs", "job"), client.publish("news", "job")]);
    done.pushed++;
    await sleep(10);
}, true));
repeat(() => worker.blPop("jobs", 0).then((job) => job && done.popped++));
repeat(() => timed.blPop("jobs", 600).then((job) => job && done.timed++));
repeat(() => idle.blPop("nothing", 0));

for await (const line of createInterface({ input: process.stdin })) {
    const before = { ...done };
    while (Object.keys(done).some((part) => done[part] === before[part])) {
        await sleep(10);
    }
    if (line === "end") {
        isOver = true;
        await Promise.all(writers);
        while (errors.length === 0 && done.popped + done.timed < done.pushed) {
            await sleep(10);
        }
    }
    console.log(JSON.stringify({ ...done, errors }));
}
