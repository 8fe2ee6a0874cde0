// node_watch.mjs - rival connections of ioredis raise one counter with WATCH, until the input ends.
//
//     node node_watch.mjs NODE_MODULES_PARENT PORT ...
//
// For each line of input, prints a line when all have gone round again.  At the end it prints how
// many updates have succeeded.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const [, , where, ...ports] = process.argv;
const Redis = createRequire(where + "/")("ioredis");
const rounds = ports.map(() => 0);
let updates = 0, isOver = false;

async function work(port, nth) {
    const client = new Redis({ port: Number(port), host: "127.0.0.1", maxRetriesPerRequest: null });
    client.on("error", () => {});
    for (; !isOver; rounds[nth]++) {
        await client.watch("counter");
        const value = Number(await client.get("counter"));
        await sleep(nth);
        if (await client.multi().set("counter", value + 1).exec()) {
            updates++;
        }
    }
    client.disconnect();
}

const workers = Promise.all(ports.map(work));
for await (const line of createInterface({ input: process.stdin })) {
    rounds.fill(0);
    while (rounds.some((count) => count < 2)) {
        await sleep(10);
    }
    console.log(line);
}
isOver = true;
await workers;
console.log(updates);
