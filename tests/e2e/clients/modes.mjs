// modes.mjs - ioredis, node-redis and GLIDE for test_client_modes.py, which describes the rounds.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const require = createRequire(process.argv[2] + "/");
const [sentinels, slots, listed] = process.argv.slice(3).map(
    (ports) => ports.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) })));
const Redis = require("ioredis");
const { createCluster, createSentinel } = require("redis");
const { GlideClient, GlideClusterClient, Logger } = require("@valkey/valkey-glide");
Logger.init("off");

const name = "mymaster";
const quiet = (client) => client.on("error", () => {});
async function connected(client) {
    await quiet(client).connect();
    return client;
}
const patient = { requestTimeout: 5000, advancedConfiguration: { connectionTimeout: 10000 } };

// The client that writes, and the one that reads if that is another.
const clients = {
    "ioredis sentinel": [quiet(new Redis({ name, sentinels })),
                         quiet(new Redis({ name, sentinels, role: "slave" }))],
    "ioredis cluster": [quiet(new Redis.Cluster(slots))],
    "node-redis sentinel": [await connected(createSentinel({
        name, sentinelRootNodes: [...sentinels], replicaPoolSize: 1 }))],
    "node-redis cluster": [await connected(createCluster({
        rootNodes: slots.map((socket) => ({ socket })) }))],
    "GLIDE list": [await GlideClient.createClient({
        addresses: listed, readFrom: "preferReplica", ...patient })],
    "GLIDE cluster": [await GlideClusterClient.createClient({ addresses: slots, ...patient })],
};

async function retried(key, request) {
    for (;;) {
        try {
            return await request();
        } catch (error) {
            console.error(key, String(error));
            await sleep(100);
        }
    }
}

let before = null;
for await (const value of createInterface({ input: process.stdin })) {
    await Promise.all(Object.entries(clients).map(async ([mode, [writer, reader = writer]]) => {
        for (let i = 0; i < 20; i++) {
            const key = `${mode}:${i}`;
            assert.equal(await retried(key, () => reader.get(key)), before, key);
            await retried(key, () => writer.set(key, value));
        }
        console.error(mode, "has written", value);
    }));
    console.log(before = value);
}
process.exit(0);
