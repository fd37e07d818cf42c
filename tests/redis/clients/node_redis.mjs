// node-redis, in both versions of the protocol.
import assert from "node:assert/strict";
import { createClient, WatchError } from "redis";

for (const RESP of [2, 3]) {
  const client = await createClient({ url: `redis://127.0.0.1:${process.argv[2]}/5`, RESP }).connect();
  const other = await client.duplicate().connect();

  assert.equal(await client.set("a", "1", { NX: true, PX: 1000000 }), "OK");
  assert.equal(await client.set("a", "2", { NX: true }), null);
  assert.deepEqual(await client.mGet(["a", "missing"]), ["1", null]);
  assert.equal(await client.hSet("user", { name: "Ann", visits: 1 }), 2);
  assert.deepEqual({ ...await client.hGetAll("user") }, { name: "Ann", visits: "1" });
  assert.deepEqual(await client.multi().incr("a").hIncrBy("user", "visits", 2).exec(), [2, 3]);
  assert.deepEqual(
    await client.eval("return {redis.call('GET', KEYS[1]), ARGV[1]}", { keys: ["a"], arguments: ["b"] }),
    ["2", "b"]);

  await client.watch("a");
  await other.set("a", "theirs");
  await assert.rejects(client.multi().set("a", "ours").exec(), WatchError);

  const hashes = new Set();
  for await (const keys of client.scanIterator({ TYPE: "hash" })) keys.forEach((key) => hashes.add(key));
  assert.deepEqual([...hashes], ["user"]);

  await client.flushDb();
  assert.equal(await other.dbSize(), 0);
  await Promise.all([client.close(), other.close()]);
}
