// node_json.mjs - every JSON call of the npm client "redis", in RESP2 and RESP3.
//
//     node node_json.mjs NODE_MODULES_PARENT PORT
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [, , where, port] = process.argv;
const { createClient } = createRequire(where + "/")("redis");
const gives = async (call, expected) => assert.deepEqual(await call, expected);

for (const RESP of [2, 3]) {
  const client = await createClient({ url: `redis://127.0.0.1:${port}`, RESP }).connect();
  const { json } = client;
  const cart = { owner: "Zoë", paid: false, total: 2, items: ["tea"], note: null };
  await gives(json.set("cart", "$", cart, { condition: "NX" }), "OK");
  await gives(json.set("cart", "$.coupon", 1, { condition: "XX" }), null);
  await gives(json.get("cart"), cart);
  await gives(json.get("cart", { path: ["$.paid", "$.x"] }), { "$.paid": [false], "$.x": [] });
  await gives(json.type("cart"), "object");
  await gives(json.type("cart", { path: "$.total" }), ["integer"]);
  await gives(json.type("none"), null);
  await gives(json.objKeys("cart"), Object.keys(cart));
  await gives(json.objLen("cart", { path: "$" }), [5]);
  await gives(json.numIncrBy("cart", "$['total','note']", 1), [3, null]);
  await gives(json.numMultBy("cart", "$.total", 0.5), [1.5]);
  await gives(json.toggle("cart", "$.paid"), [1]);
  await gives(json.strAppend("cart", "!", { path: "$.owner" }), [5]);
  await gives(json.strLen("cart", { path: ".owner" }), 5);
  await gives(json.arrAppend("cart", "$.items", "jam", { id: 7 }), [3]);
  await gives(json.arrInsert("cart", "$.items", 0, "jam"), [4]);
  await gives(json.arrIndex("cart", "$.items", "jam", { range: { start: 1 } }), [2]);
  await gives(json.arrPop("cart", { path: "$.items" }), [{ id: 7 }]);
  await gives(json.arrTrim("cart", "$.items", 1, 1), [1]);
  await gives(json.arrLen("cart", { path: "$.items" }), [1]);
  await gives(json.merge("cart", "$", { note: null, paid: null }), "OK");
  await gives(json.clear("cart", { path: "$.items" }), 1);
  assert.ok((await json.debugMemory("cart")) > 0);
  await gives(json.mSet([{ key: "cart", path: "$.total", value: 0 },
                         { key: "other", path: "$", value: [1] }]), "OK");
  await gives(json.mGet(["cart", "none", "other"], "$"),
              [[{ owner: "Zoë!", total: 0, items: [] }], null, [[1]]]);
  await gives(client.multi().json.del("cart").json.forget("other").exec(), [1, 1]);
  assert.ok((await client.moduleList()).some(({ name, ver }) => name === "ReJSON" && ver >= 20600));
  await client.close();
}
