// express-rate-limit with rate-limit-redis, which loads its scripts with SCRIPT LOAD.
import assert from "node:assert/strict";
import { once } from "node:events";
import express from "express";
import { rateLimit } from "express-rate-limit";
import { RedisStore } from "rate-limit-redis";
import { createClient } from "redis";

const client = await createClient({ url: `redis://127.0.0.1:${process.argv[2]}` }).connect();
const store = new RedisStore({ sendCommand: (...words) => client.sendCommand(words) });
const app = express();
app.use(rateLimit({ store, windowMs: 1000000, limit: 10, keyGenerator: () => "ann" }));
app.get("/", (request, response) => response.end());
const server = app.listen(0, "127.0.0.1");
await once(server, "listening");
const status = async () => (await fetch(`http://127.0.0.1:${server.address().port}/`)).status;

const statuses = await Promise.all(Array.from({ length: 30 }, status));
assert.deepEqual(statuses.sort(), [...Array(10).fill(200), ...Array(20).fill(429)]);
assert.equal((await store.get("ann")).totalHits, 30);

// The store loads its scripts again when the server has lost them.
await client.scriptFlush();
await store.resetKey("ann");
assert.equal(await status(), 200);
server.close();
server.closeAllConnections();
await client.close();
