// loads.mjs - an application of ioredis, node-redis or BullMQ; ../clients.py has the rules.
import { openSync, writeSync } from "node:fs";
import { createRequire } from "node:module";
import net from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const { library, name, addresses, journal, modules, limiter } = JSON.parse(process.env.DRILL);
const require = createRequire(modules + "/");
const nodes = addresses.map(([host, port]) => ({ host, port }));
const hasSentinels = nodes.length > 1;
// After MOVING it would stay at another node, while the drill judges it as a client of this one.
const ioredisOptions = hasSentinels
    ? { sentinels: nodes, name: "mymaster" }
    : { ...nodes[0], maintNotifications: "disabled" };
const file = openSync(journal, "a");

const now = () => Number(process.hrtime.bigint() / 1000n);
const note = (kind, load, began, value = null) =>
    writeSync(file, JSON.stringify([now(), kind, load, began, value]) + "\n");
const fail = (load, error, began = now()) =>
    note("error", load, began, error.message || error.constructor.name);
// Libraries also report their attempts to connect, which fail no request.
const remark = (error) => console.error(now(), error.message ?? error);
process.on("unhandledRejection", (error) => fail("library", error));

let pauseMs = 500;
createInterface({ input: process.stdin })
    .on("line", (line) => (pauseMs = 1000 * line))
    .on("close", () => process.exit(0));

// These connections are open, and have subscribed to a channel.
const subscribed = new Set();
const createConnection = net.createConnection;
net.createConnection = (...options) => {
    const socket = createConnection(...options);
    const write = socket.write.bind(socket);
    socket.write = (data, ...more) => {
        if (/^subscribe$/im.test(data)) subscribed.add(socket);
        return write(data, ...more);
    };
    socket.once("close", () => subscribed.delete(socket));
    return socket.once("connect", () => {
        // A socket that was reset at once no longer knows its remote port.
        const [opened, port] = [now(), Number(options[0].port)];
        let isNoted = false;
        const closed = () => {
            if (!isNoted && !socket.writableEnded) note("closed", "connection", opened, port);
            isNoted = true;
        };
        socket.prependListener("end", closed).prependListener("error", closed);
    });
};

async function repeat(load, step) {
    for (;;) {
        const began = now();
        try {
            note("ok", load, began, await step(began));
        } catch (error) {
            fail(load, error, began);
        }
        await sleep(pauseMs * (0.5 + Math.random()));
    }
}

const READ_BOTH = "return redis.call('MGET', KEYS[1], KEYS[2])";

// The first six loads share one connection.
async function application({ connect, subscribe, call, script, push, pop, exec }) {
    const [shared, alone, rival, blocked] = await Promise.all([1, 2, 3, 4].map(connect));
    repeat("limiter", () => script(shared, limiter, `${name}:limit`));
    repeat("cache", async (began) => {
        await shared.set(`${name}:page`, `${began}`);
        const [page] = await Promise.all([
            shared.get(`${name}:page`), script(shared, limiter, `${name}:views`)]);
        return page === `${began}`;
    });
    repeat("take", async (began) => {
        const [key, value] = [`${name}:token`, `${began}`.padEnd(8000)];
        await shared.set(key, value);
        return (await Promise.all([shared.get(key), shared.del(key)]))[0] === value;
    });
    repeat("reads", async (began) => {
        const keys = [`${name}:left`, `${name}:right`];
        await Promise.all(keys.map((key) => shared.set(key, `${began}`)));
        const reads = [["MGET", ...keys], ["EVAL_RO", READ_BOTH, "2", ...keys], ["DBSIZE"]];
        const read = reads[began % reads.length];
        const [got] = await Promise.all([call(shared, read), shared.del(keys)]);
        return read.length === 1 || `${got}` === `${began},${began}`;
    });
    repeat("producer", async (began) => void (await push(shared, `queue:${name}`, `${began}`)));
    repeat("publisher", async (began) => void (await shared.publish(library, `${began} ${name}`)));
    repeat("transaction", async () => {
        await alone.watch(`${name}:a`);
        const counts = await exec(alone.multi().incr(`${name}:a`).incr(`${name}:b`));
        if (!counts) throw new Error("EXEC was aborted without a rival");
        return counts[0];
    });
    repeat("watch", async () => {
        await rival.watch(library);
        const old = Number(await rival.get(library));
        const counts = await exec(rival.multi().incr(library));
        return !counts || counts[0] === old + 1;
    });
    await subscribe((message) => {
        const [began, publisher] = message.split(" ");
        if (subscribed.size > 1) note("leaked", "subscriber", +began);
        note("got", "subscriber", +began, publisher);
    });
    for (;;) {
        try {
            note("got", "worker", +(await pop(blocked, `queue:${name}`)), name);
        } catch (error) {
            fail("worker", error);
            await sleep(100);
        }
    }
}

const libraries = {
    ioredis() {
        const connect = () => new (require("ioredis").Redis)(ioredisOptions).on("error", remark);
        return application({
            connect,
            subscribe: (hear) => connect().on("message", (_, text) => hear(text)).subscribe(library),
            call: (client, words) => client.call(...words),
            script: (client, source, key) => client.eval(source, 1, key),
            push: (client, key, job) => client.rpush(key, job),
            pop: async (client, key) => (await client.blpop(key, 0))[1],
            exec: async (multi) => (await multi.exec())?.map(([error, reply]) => {
                if (error) throw error;
                return reply;
            }),
        });
    },
    async "node-redis"() {
        const { createClient, createSentinel, WatchError } = require("@redis/client");
        const open = (client = createClient({ socket: nodes[0] })) =>
            client.on("error", remark).connect();
        const pool = hasSentinels && await open(
            createSentinel({ name: "mymaster", sentinelRootNodes: nodes, masterPoolSize: 4 }));
        if (pool) {
            pool.on("topology-change", ({ type }) =>
                type === "MASTER_CHANGE" && note("moved", "subscriber", now()));
        }
        return application({
            connect: () => (pool ? pool.acquire() : open()),
            subscribe: async (hear) => (pool || await open()).subscribe(library, hear),
            call: (client, words) => pool ? client.sendCommand(false, words) : client.sendCommand(words),
            script: (client, source, key) => client.eval(source, { keys: [key] }),
            push: (client, key, job) => client.rPush(key, job),
            pop: async (client, key) => (await client.blPop(key, 0)).element,
            exec: (multi) => multi.exec().catch((error) => {
                if (error.message !== new WatchError().message) throw error;
            }),
        });
    },
    bullmq() {
        const { Queue, Worker } = require("bullmq");
        const connection = ioredisOptions;
        // By default a job whose reply was lost returns only after a minute.
        const options = { connection, lockDuration: 10000, stalledInterval: 2000 };
        const work = async (job) => {
            if (job.stalledCounter > 0) note("stalled", "worker", job.data.began, null);
            note("got", "worker", job.data.began, name);
        };
        new Worker(name, work, options).on("error", (error) => fail("worker", error));
        const queue = new Queue(name, { connection }).on("error", remark);
        return repeat("producer", async (began) =>
            void (await queue.add("note", { began }, { removeOnComplete: true })));
    },
};
await libraries[library]();
