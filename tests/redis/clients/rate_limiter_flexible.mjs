// rate-limiter-flexible: two connections share one limit exactly.
import assert from "node:assert/strict";
import Redis from "ioredis";
import flexible from "rate-limiter-flexible";
import { createClient } from "redis";

const url = `redis://127.0.0.1:${process.argv[2]}`;
const ioredis = new Redis(url);
const nodeRedis = await createClient({ url }).connect();
const limit = { points: 25, duration: 1000 };
const limiters = [
  new flexible.RateLimiterRedis({ ...limit, storeClient: ioredis }),
  new flexible.RateLimiterRedis({ ...limit, storeClient: nodeRedis, useRedisPackage: true }),
];

const outcomes = await Promise.allSettled(
  Array.from({ length: 100 }, (_, i) => limiters[i % 2].consume("ann")));
const rejections = outcomes.filter(({ status }) => status === "rejected").map(({ reason }) => reason);
assert.equal(rejections.length, 75);
for (const rejection of rejections) assert.ok(rejection.msBeforeNext > 0, rejection);

assert.equal((await limiters[0].get("ann")).consumedPoints, 100);
await limiters[1].delete("ann");
assert.equal((await limiters[0].consume("ann")).remainingPoints, 24);
await limiters[0].block("bob", 1000);
await assert.rejects(limiters[1].consume("bob"), flexible.RateLimiterRes);
await Promise.all([ioredis.quit(), nodeRedis.close()]);
