// node_bloom.mjs - every call for Bloom filters of the npm client "redis", in RESP2 and RESP3.
//
//     node node_bloom.mjs NODE_MODULES_PARENT PORT
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [, , where, port] = process.argv;
const { createClient, RESP_TYPES } = createRequire(where + "/")("redis");
const gives = async (call, expected) => assert.deepEqual(await call, expected);

for (const RESP of [2, 3]) {
  const client = await createClient({ url: `redis://127.0.0.1:${port}`, RESP }).connect();
  const raw = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer }).bf;
  const { bf } = client;
  await gives(bf.reserve("k", 0.01, 100, { EXPANSION: 3 }), "OK");
  await gives(bf.add("k", "a"), true);
  await gives(bf.mAdd("k", ["a", "b"]), [false, true]);
  await gives(bf.insert("n", ["a"], { CAPACITY: 1, ERROR: 0.001, NONSCALING: true }), [true]);
  await assert.rejects(bf.add("n", "b"), /non scaling filter is full/);
  for (let at = { iterator: 0 }; (at = await raw.scanDump("k", at.iterator)).iterator; ) {
    await gives(bf.loadChunk("copy", at.iterator, at.chunk), "OK");
  }
  await gives(bf.exists("copy", "a"), true);
  await gives(bf.mExists("copy", ["b", "c"]), [true, false]);
  await gives(bf.card("copy"), 2);
  await gives({ ...(await bf.info("copy")) }, {
    Capacity: 100, Size: 240, "Number of filters": 1, "Number of items inserted": 2,
    "Expansion rate": 3,
  });
  await client.flushAll();
  await client.close();
}
