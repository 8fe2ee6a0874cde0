// search.mjs - applications of the Node.js libraries that search; see test_search_libraries.py.
//
//     node search.mjs NODE_MODULES_PARENT WRITERS_PORT READERS_PORT
//
// For each line of input all of them run one round, side by side.  The program prints one line in
// the middle of the round, and at its end a JSON object with each library's failure, or null.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const [, , where, ...ports] = process.argv;
const require = createRequire(where + "/");
const urls = ports.map((port) => `redis://127.0.0.1:${port}`);
const gives = async (call, expected, what) => assert.deepEqual(await call, expected, what);
const near = (got, expected) => assert.ok(Math.abs(got - expected) < 1e-4, `${got}, ${expected}`);
const range = (count, first = 0) => Array.from({ length: count }, (_, at) => first + at);
const rising = (numbers) => numbers.map(Number).sort((a, b) => a - b);
const both = (make) => Promise.all(urls.map(make));

// With the version of node-redis that the library brings.
function connect(library, options) {
    const { createClient } = createRequire(require.resolve(library))("redis");
    return both((url) => createClient({ url, ...options }).connect());
}

const DIMENSIONS = 32;
const embed = (text) => [...createHash("sha256").update(text).digest()].map((x) => x / 128 - 1);
const embeddings = { embedQuery: embed, embedDocuments: (texts) => texts.map(embed) };
const dot = (a, b) => a.reduce((sum, x, at) => sum + x * b[at], 0);
const cosine = (a, b) => 1 - dot(a, b) / Math.sqrt(dot(a, a) * dot(b, b));
const nearest = (texts, question, k) =>
    texts.map((text) => [text, cosine(embed(text), embed(question))])
        .sort((a, b) => a[1] - b[1]).slice(0, k);

function assertNearest(got, expected) {
    assert.deepEqual(got.map(([text]) => text), expected.map(([text]) => text));
    got.forEach(([, distance], at) => near(distance, expected[at][1]));
}

const TITLES = ["Running with the wolves", "A wolf runs home", "Home cooking", "Butterfly"];
const ARTISTS = ["Zoë & Co.", "a-ha", "The Who, live"];
const album = (n) => ({
    title: TITLES[n % 4], artist: ARTISTS[n % 3], year: 1980 + n, isSold: n % 2 === 0,
    genres: n % 5 ? ["hip hop", "pop"] : ["jazz"], day: new Date(1e12 + 500 * n),
    place: { longitude: 13, latitude: 50 + n / 8 },
});

async function redisOm(dataStructure) {
    const { Schema, Repository, EntityId, SearchError } = require("redis-om");
    const clients = await connect("redis-om");
    const schema = new Schema(`album${dataStructure}`, {
        title: { type: "text", sortable: true, weight: 2 }, artist: { type: "string" },
        year: { type: "number", sortable: true }, isSold: { type: "boolean" },
        genres: { type: "string[]" }, day: { type: "date" }, place: { type: "point" },
    }, { dataStructure });
    const [writer, reader] = clients.map((client) => new Repository(schema, client));
    const is = (field) => reader.search().where(field);
    return async () => {
        const all = range(24);
        await writer.createIndex();
        await reader.createIndex();
        await Promise.all(all.map((n) => writer.save(`${n}`, album(n))));
        for (const [search, holds] of [
            [reader.search(), () => true],
            ...ARTISTS.map((name, at) =>
                [is("artist").eq(name.toUpperCase()), (n) => n % 3 === at]),
            [is("artist").not.eq("a-ha").and("isSold").true(), (n) => n % 3 !== 1 && n % 2 === 0],
            [is("year").gt(2000).or("isSold").false(), (n) => n > 20 || n % 2],
            [is("year").between(1982, 1990).and("genres").contain("jazz"),
             (n) => n === 5 || n === 10],
            [is("genres").containOneOf("hip hop", "folk"), (n) => n % 5],
            [is("day").before(album(3).day), (n) => n < 3],
            [is("place").inRadius((circle) => circle.origin(13, 50).radius(50).km), (n) => n < 4],
            [is("title").match("run"), (n) => n % 4 < 2],
            [is("title").not.match("the home run"), (n) => n % 4 !== 1],
            [is("title").match("wol*"), (n) => n % 4 < 2],
            [is("title").matchExact("home cooking"), (n) => n % 4 === 2],
            [is("title").match("buterfly", { fuzzyMatching: true }), (n) => n % 4 === 3],
        ]) {
            await gives(rising(await search.allIds()), all.filter(holds), search.query);
        }
        const newest = await reader.search().max("year");
        await gives(Object.fromEntries(Object.entries(newest)), album(23));
        await gives(reader.search().sortDesc("year").pageOfIds(2, 3), ["21", "20", "19"]);
        await gives((await reader.search().min("title")).title, TITLES[1]);
        await writer.save({ ...newest, year: 1900, artist: null });
        await gives(reader.search().minId("year"), newest[EntityId]);
        await writer.remove("0", "1");
        await writer.expire("2", 0);
        await gives(reader.search().count(), 21);
        await assert.rejects(reader.searchRaw("@year:[1").count(), SearchError);
        await writer.dropIndex();
        await assert.rejects(reader.search().count(), /no such index/);
    };
}

// It names new keys by num_docs, so a count that is too low overwrites a document.
async function langChain() {
    const { RedisVectorStore } = require("@langchain/redis");
    const stores = (await connect("@langchain/redis")).map((redisClient) =>
        new RedisVectorStore(embeddings, {
            redisClient, indexName: "notes",
            customSchema: { kind: { type: "TAG" }, number: { type: "NUMERIC", SORTABLE: true } },
        }));
    const note = (number) => ({
        pageContent: `note ${number}`,
        metadata: { number, kind: `kind-${number % 3}`, by: number % 2 ? "an odd one" : "others" },
    });
    let count = 0;
    return async (midway) => {
        for (const batch of range(6)) {
            await stores[batch % 2].addDocuments(range(3, count).map(note));
            count += 3;
            if (batch === 1) midway();
        }
        const [store] = stores;
        const by = (filter) =>
            store.similaritySearchVectorWithScoreAndMetadata(embed("?"), count, filter);
        for (const [search, holds] of [
            [() => store.similaritySearchWithScore("?", count + 1), () => true],
            [() => store.similaritySearchWithScore("?", count, ["odd", "x-y"]), (n) => n % 2],
            [() => by({ kind: "kind-1", number: { min: 5 } }), (n) => n % 3 === 1 && n >= 5],
            [() => by({ kind: ["kind-1", "kind-2"] }), (n) => n % 3],
        ]) {
            const hits = await search();
            assertNearest(hits.map(([found, distance]) => [found.pageContent, distance]),
                          nearest(range(count).filter(holds).map((n) => `note ${n}`), "?", count));
        }
        await gives((await store.asRetriever(1).invoke("note 7"))[0].metadata, note(7).metadata);
    };
}

async function langChainFluent() {
    const { FluentRedisVectorStore, Tag, Num, Text, Geo } = require("@langchain/redis");
    const clients = await connect("@langchain/redis");
    const types = { genres: "tag", year: "numeric", title: "text", place: "geo" };
    const [writer, reader] = clients.map((redisClient) => new FluentRedisVectorStore(embeddings, {
        redisClient, indexName: "fluent", ttl: 3600,
        indexOptions: { ALGORITHM: "FLAT", DISTANCE_METRIC: "COSINE", INITIAL_CAP: 10 },
        customSchema: Object.entries(types).map(([name, type]) => ({ name, type })),
    }));
    return async () => {
        await writer.addDocuments(range(20).map(album).map(({ genres, year, title, place }, n) => ({
            pageContent: `${n}`, metadata: { genres, year, title, place: `13,${place.latitude}` },
        })));
        for (const [filter, holds] of [
            [Tag("genres").ne("hip hop").or(Num("year").lt(1982)), (n) => n % 5 === 0 || n < 2],
            [Text("title").eq("runs home").and(Num("year").ne(1981)), (n) => n % 4 === 1 && n > 1],
            [Text("title").wildcard("*terf*"), (n) => n % 4 === 3],
            [Text("title").fuzzy("cokin"), (n) => n % 4 === 2],
            [Geo("place").outside(13, 50, 50), (n) => n >= 4],
        ]) {
            const hits = await reader.similaritySearchWithScore("?", 4, filter);
            assertNearest(hits.map(([found, distance]) => [found.pageContent, distance]),
                          nearest(range(20).filter(holds).map(String), "?", 4));
        }
        await writer.delete({ deleteAll: true });
        await gives(clients[1].keys("doc:fluent:*"), []);
        await gives(reader.checkIndexState(), "none");
    };
}

// A graph stops for an answer at one node, and goes on at the other.
async function langGraph() {
    const { Annotation, Command, StateGraph, START, interrupt } = require("@langchain/langgraph");
    const { RedisSaver } = require("@langchain/langgraph-checkpoint-redis");
    const said = Annotation({ reducer: (a, b) => a.concat(b), default: () => [] });
    const savers = await both((url) => RedisSaver.fromUrl(url));
    const graphs = savers.map((checkpointer) => new StateGraph(Annotation.Root({ said }))
        .addNode("ask", () => ({ said: ["sure?"] }))
        .addNode("hear", () => ({ said: [interrupt("waiting")] }))
        .addEdge(START, "ask").addEdge("ask", "hear").compile({ checkpointer }));
    const [thread, other] = ["ada@example.org, chat-1", "2"].map(
        (thread_id) => ({ configurable: { thread_id } }));
    const steps = (config, filter) => Array.fromAsync(
        graphs[0].getStateHistory(config, { filter, limit: 100 }), (state) => state.metadata.step);
    let rounds = 0;
    return async () => {
        await graphs[0].invoke({ said: ["hello"] }, thread);
        await gives((await graphs[1].getState(thread)).next, ["hear"]);
        await gives(graphs[1].invoke(new Command({ resume: "yes" }), thread),
                    { said: range(++rounds).flatMap(() => ["hello", "sure?", "yes"]) });
        await gives(steps(thread), range(4 * rounds, -1).reverse());
        await gives(steps(thread, { source: "input", step: -1 }), [-1]);
        await graphs[1].invoke({ said: [] }, other);
        await gives(steps(other), [1, 0, -1]);
        await savers[1].deleteThread("2");
        await gives(steps(other), []);
    };
}

// Its get is a search, and so is the put that replaces a value.
async function langGraphStore() {
    const { RedisStore } = require("@langchain/langgraph-checkpoint-redis/store");
    const stores = await both((url) =>
        RedisStore.fromConnString(url, { index: { dims: DIMENSIONS, embed: embeddings } }));
    const [writer, reader] = stores;
    const spaces = [["teams", "a"], ["users", "007-1e5-4f2a"]];
    let serial = 0;
    return async () => {
        const texts = [];
        for (const n of range(8)) {
            const [space, key, text] = [spaces[n % 2], `fact: ${n >> 1}`, `text ${serial++}`];
            await stores[n % 2].put(space, key, { text });
            await gives((await stores[1 - n % 2].get(space, key)).value, { text });
            texts.push(text);
        }
        const ofUsers = texts.filter((_, n) => n % 2);
        for (const [space, among] of [[[], texts], [["users"], ofUsers]]) {
            const items = await reader.search(space, { query: "?", limit: 3 });
            assertNearest(items.map(({ value, score }) => [value.text, 2 - 2 * score]),
                          nearest(among, "?", 3));
        }
        await gives((await reader.search(["users"])).map(({ value }) => value.text),
                    ofUsers.reverse());
        await gives(reader.listNamespaces(), spaces);
        await writer.delete(spaces[0], "fact: 0");
        await gives(reader.get(spaces[0], "fact: 0"), null);
        const { totalDocuments, vectorDocuments, indexInfo } = await reader.getStatistics();
        await gives([totalDocuments, vectorDocuments, +indexInfo.numDocs], [7, 7, 7]);
        await gives([+indexInfo.hashIndexingFailures, +indexInfo.percentIndexed], [0, 1]);
    };
}

async function nodeRedis(RESP) {
    const [writer, reader] = await connect("redis", { RESP });
    const [{ ft }, index] = [reader, `resp${RESP}`];
    const key = (n) => `${index}:${n}`;
    const plain = (value) => JSON.parse(JSON.stringify(value));
    const value = (n) => plain({ ...album(n), v: [n, 0.5], note: n ? "" : undefined });
    const create = () => writer.ft.create(index, {
        "$.title": { type: "TEXT", AS: "title" },
        "$.year": { type: "NUMERIC", AS: "year", SORTABLE: true },
        "$.note": { type: "TAG", AS: "note", INDEXMISSING: true },
        "$.v": { type: "VECTOR", AS: "v", ALGORITHM: "HNSW", TYPE: "FLOAT64", DIM: 2,
                 DISTANCE_METRIC: "L2" },
    }, { ON: "JSON", PREFIX: key("") });
    return async () => {
        await writer.json.mSet(range(8).map((n) => ({ key: key(n), path: "$", value: value(n) })));
        await gives(create(), "OK");
        await assert.rejects(create(), { message: "Index already exists" });
        assert.ok((await ft._list()).includes(index));
        const info = await ft.info(index);
        await gives([info.num_docs, info.index_definition.key_type, info.attributes[1].attribute],
                    [8, "JSON", "year"]);
        await gives(plain(await ft.search(index, "ismissing(@note)")),
                    { total: 1, documents: [{ id: key(0), value: value(0) }], warnings: [] });
        await gives(ft.searchNoContent(index, "@year:[$from +inf] $word", {
            PARAMS: { from: 1981, word: "run" }, SORTBY: { BY: "year", DIRECTION: "DESC" },
            LIMIT: { from: 1, size: 5 },
        }), { total: 3, documents: [key(4), key(1)], warnings: [] });
        const scored = (await ft.search(index, "home", { WITHSCORES: true })).documents;
        await gives(scored.map(({ id }) => id), [2, 6, 1, 5].map(key));
        assert.ok(scored[1].score > scored[2].score);
        const close = await ft.search(index, "@v:[VECTOR_RANGE 1 $v]=>{$YIELD_DISTANCE_AS: d}", {
            PARAMS: { v: Buffer.from(new Float64Array([2.75, 0.5]).buffer) },
            SORTBY: "d", RETURN: "d",
        });
        await gives(plain(close.documents), [{ id: key(3), value: { d: "0.0625" } },
                                             { id: key(2), value: { d: "0.5625" } }]);
        const { results } = await ft.aggregate(index, "*", {
            LOAD: { identifier: "$.artist", AS: "artist" },
            STEPS: [{ type: "APPLY", expression: "@year - 1980", AS: "n" },
                    { type: "GROUPBY", properties: "@artist",
                      REDUCE: { type: "SUM", property: "@n", AS: "sum" } },
                    { type: "SORTBY", BY: { BY: "@sum", DIRECTION: "DESC" }, MAX: 2 }],
        });
        await gives(plain(results),
                    [{ artist: ARTISTS[1], sum: "12" }, { artist: ARTISTS[0], sum: "9" }]);
        const [, after] = await Promise.all([reader.del(key(7)), ft.search(index, "*")]);
        const batch = await reader.multi().ft.search(index, "*").ft.search(index, "wolf").exec();
        await gives([after, ...batch].map(({ total }) => total), [7, 7, 2]);
        await gives(writer.ft.dropIndex(index, { DD: true }), "OK");
        await gives(reader.exists(range(8).map(key)), 0);
    };
}

const applications = {
    "redis-om JSON": await redisOm("JSON"), "redis-om HASH": await redisOm("HASH"),
    "langchain classic": await langChain(), "langchain fluent": await langChainFluent(),
    "langgraph checkpoints": await langGraph(), "langgraph store": await langGraphStore(),
    "node-redis RESP2": await nodeRedis(2), "node-redis RESP3": await nodeRedis(3),
};
for await (const _ of createInterface({ input: process.stdin })) {
    const { promise: isMidway, resolve: midway } = Promise.withResolvers();
    const round = Promise.all(Object.entries(applications).map(([name, run]) => run(midway).then(
        () => [name, null], (error) => [name, error.stack ?? `${error}`]))).finally(midway);
    await isMidway;
    console.log("midway");
    console.log(JSON.stringify(Object.fromEntries(await round)));
}
process.exit(0);
