// node_scripts.mjs - the npm libraries "redlock" and "rate-limiter-flexible" at work, until standard
// input ends.  Each counts its rounds in a key of its name.
//
//     node node_scripts.mjs NODE_MODULES_PARENT PORT
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [, , where, port] = process.argv;
const require = createRequire(where + "/");
const { Redis } = require("ioredis");
const Redlock = require("redlock");
const { RateLimiterRedis } = require("rate-limiter-flexible");

const WORKERS = 3;
let goesOn = true;
process.stdin.on("end", () => (goesOn = false)).resume();

const connect = () => new Redis(Number(port), "127.0.0.1");
const together = (work) => Promise.all(Array.from({ length: WORKERS }, () => work(connect())));

// Reading and writing a counter loses rounds unless the lock, over two untagged keys, holds.
async function locks() {
    let rounds = 0, holders = 0;
    await together(async (client) => {
        const redlock = new Redlock([client], { retryCount: 20000, retryDelay: 2, retryJitter: 2 });
        while (goesOn) {
            const lock = await redlock.lock(["account:ada", "account:bob"], 60000);
            assert.equal(++holders, 1);
            assert.equal(Number(await client.get("redlock")), rounds);
            await lock.extend(60000);
            await client.set("redlock", ++rounds);
            holders--;
            await lock.unlock();
        }
    });
    assert.equal(await connect().exists("account:ada", "account:bob"), 0);
}

// Each request is counted once: none is lost, and none is counted again.
async function limits() {
    const seen = [];
    await together(async (client) => {
        const limiter = new RateLimiterRedis({ storeClient: client, points: 1e9, duration: 600 });
        while (goesOn) {
            seen.push((await limiter.consume("everybody")).consumedPoints);
            await client.incr("rate-limiter-flexible");
        }
    });
    assert.deepEqual(seen.sort((a, b) => a - b), Array.from(seen, (_, at) => at + 1));
    const strict = new RateLimiterRedis({ storeClient: connect(), points: 5, duration: 600 });
    const tries = await Promise.allSettled(Array.from({ length: 20 }, () => strict.consume("ada")));
    assert.equal(tries.filter((one) => one.status === "fulfilled").length, 5);
    assert.ok((await strict.get("ada")).msBeforeNext > 0);
}

await Promise.all([locks(), limits()]);
process.exit(0);
