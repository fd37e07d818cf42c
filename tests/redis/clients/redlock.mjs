// Redlock with one address: mutual exclusion, extension, and a lock on several resources.
import assert from "node:assert/strict";
import Redis from "ioredis";
import Redlock from "redlock";

const clients = [1, 2, 3, 4].map(() => new Redis(Number(process.argv[2]), "127.0.0.1"));
const TTL = 1000000;

await Promise.all(clients.map(async (client) => {
  const redlock = new Redlock([client], { retryCount: -1, retryDelay: 10, retryJitter: 10 });
  redlock.on("clientError", assert.ifError);
  for (let i = 0; i < 5; ++i) {
    const lock = await redlock.lock("redlock:lock", TTL);
    await client.set("redlock:guarded", Number(await client.get("redlock:guarded")) + 1);
    await lock.unlock();
  }
}));
assert.equal(await clients[0].get("redlock:guarded"), "20");

const [first, second] = clients.map((client) => new Redlock([client], { retryCount: 0 }));
const both = await first.lock(["redlock:a", "redlock:b"], TTL);
await assert.rejects(second.lock("redlock:b", TTL), Redlock.LockError);
await both.extend(2 * TTL);
assert.ok(await clients[0].pttl("redlock:a") > TTL);
await both.unlock();
await (await second.lock("redlock:b", TTL)).unlock();
await Promise.all(clients.map((client) => client.quit()));
