// Keyv, the cache of cache-manager and NestJS.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import KeyvRedis from "@keyv/redis";
import Keyv from "keyv";

const store = new KeyvRedis(`redis://127.0.0.1:${process.argv[2]}`, { throwOnErrors: true });
const cache = new Keyv({ store, namespace: "keyv", useKeyPrefix: false, throwOnErrors: true });
cache.on("error", assert.ifError);

await cache.set("user", { name: "Ann" }, 1000000);
await cache.setMany([{ key: "a", value: 1 }, { key: "b", value: 2, ttl: 1000000 }]);
assert.deepEqual(await cache.getMany(["user", "b", "missing"]), [{ name: "Ann" }, 2, undefined]);
assert.deepEqual([await cache.delete("a"), await cache.delete("a")], [true, false]);

// The store itself, because Keyv would also hide an expired entry that the server still has.
await cache.set("brief", 1, 50);
while (await store.has("brief")) await setTimeout(10);

const keys = new Set();
for await (const [key] of cache.iterator()) keys.add(key);
assert.deepEqual([...keys].sort(), ["b", "user"]);
await cache.clear();
assert.deepEqual(await cache.hasMany(["user", "b"]), [false, false]);
await cache.disconnect();
