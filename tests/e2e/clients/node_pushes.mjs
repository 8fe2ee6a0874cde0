// node_pushes.mjs - libraries that are told things, with their default settings, on two nodes.
//
//     node node_pushes.mjs NODE_MODULES_PARENT socket.io|cache PORT PORT
//
// Halfway it prints a line, for whoever wants to kill a third node, and goes on at once.  No
// connection may break.  The exit status is 0 when all was as it should be.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const [, , where, kind, ...ports] = process.argv;
const require = createRequire(where + "/");
const { createClient } = require("redis");
const ROUNDS = 20;

let isKilled = false;
process.stdin.once("data", () => { isKilled = true; });
setTimeout(() => assert.fail("it takes too long"), 50000);

// Some rounds before the kill, all the time meanwhile, and some behind it.
async function rounds(round) {
    for (let number = 0, behind = 0; behind < ROUNDS; number++, behind += isKilled) {
        if (number === ROUNDS) {
            console.log("halfway");
        }
        await round(number);
    }
}

function connect(port, options = {}) {
    const client = createClient({ url: `redis://127.0.0.1:${port}`, ...options });
    return client.on("error", (error) => assert.fail(error)).connect();
}

async function socketIo() {
    const { Server } = require("socket.io");
    const { createAdapter } = require("@socket.io/redis-adapter");
    const [here, there] = await Promise.all(ports.map(async (port) => {
        const http = createServer().listen(0, "127.0.0.1");
        await once(http, "listening");
        const subscriber = await connect(port);
        const io = new Server(http, { adapter: createAdapter(await connect(port), subscriber) });
        await subscriber.ping();
        return io;
    }));
    const browser = require("socket.io-client")(`http://127.0.0.1:${there.httpServer.address().port}`);
    await once(browser, "connect");
    const sent = [], heard = [];
    browser.on("news", (number) => heard.push(number));
    await rounds(async (number) => {
        here.emit("news", number);
        sent.push(number);
        // It counts the servers by PUBSUB NUMSUB, and waits for the answer of each.
        assert.deepEqual((await here.fetchSockets()).map((socket) => socket.id), [browser.id]);
    });
    here.emit("end");
    await once(browser, "end");
    assert.deepEqual(heard, sent);
}

async function cache() {
    const reader = await connect(ports[0], { RESP: 3, clientSideCache: {} });
    const writer = await connect(ports[1]);
    const becomes = async (key, value) => {
        while (await reader.get(key) !== value) {
            await sleep(1);
        }
    };
    await rounds(async (number) => {
        await writer.set("theirs", String(number));
        await becomes("theirs", String(number));
        await reader.set("own", String(number));
        assert.equal(await reader.get("own"), String(number));
    });
    // A late replica may invalidate once more what the last read has seen (PUBSUB.md).
    const hits = reader.clientSideCache.stats().hitCount;
    for (let reads = 0; reads < 3; reads++) {
        await reader.get("own");
    }
    assert.ok(reader.clientSideCache.stats().hitCount > hits);
    await writer.pExpire("theirs", 50);
    await becomes("theirs", null);
    await writer.flushAll();
    await becomes("own", null);
}

await (kind === "cache" ? cache() : socketIo());
process.exit(0);
