// node_user.mjs - ioredis as a user who has the keys that begin with "in:".
//
//     node node_user.mjs NODE_MODULES_PARENT PORT
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [, , where, port] = process.argv;
const Redis = createRequire(where + "/")("ioredis");

const client = new Redis(`redis://inside:word@127.0.0.1:${port}`);
assert.equal(await client.set("in:node", port), "OK");
await assert.rejects(client.get("out"), /NOPERM/);
await assert.rejects(client.multi().incr("in:n").incr("out").exec(), /EXECABORT/);
assert.equal(await client.get("in:n"), null);
await client.quit();
