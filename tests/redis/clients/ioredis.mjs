// ioredis: one connection for concurrent calls, pipelines, transactions, scripts and scans.
import assert from "node:assert/strict";
import Redis from "ioredis";

const redis = new Redis(Number(process.argv[2]), "127.0.0.1");
redis.on("error", assert.ifError);
const numbers = Array.from({ length: 200 }, (_, i) => i + 1);

// Calls take effect in their order, although none waits for the previous one.
assert.deepEqual(await Promise.all(numbers.map(() => redis.incr("io:counter"))), numbers);
assert.deepEqual(
  await Promise.all(numbers.map((n) => {
    redis.set(`io:key:${n}`, n, "EX", 1000);
    return redis.get(`io:key:${n}`);
  })),
  numbers.map(String));

assert.deepEqual(await redis.pipeline().hset("io:user", { name: "Ann" }).hgetall("io:user").exec(),
  [[null, 1], [null, { name: "Ann" }]]);
await redis.watch("io:counter");
assert.deepEqual(await redis.multi().decr("io:counter").get("io:missing").exec(),
  [[null, 199], [null, null]]);

redis.defineCommand("swap", {
  numberOfKeys: 2,
  lua: `local a, b = unpack(redis.call("MGET", KEYS[1], KEYS[2]))
        return redis.call("MSET", KEYS[1], b, KEYS[2], a)`,
});
assert.equal(await redis.swap("io:key:1", "io:key:2"), "OK");
assert.deepEqual(await redis.mget("io:key:1", "io:key:2"), ["2", "1"]);

const pages = await redis.scanStream({ match: "io:key:*", count: 100 }).toArray();
assert.equal(new Set(pages.flat()).size, numbers.length);
assert.equal(await redis.quit(), "OK");
