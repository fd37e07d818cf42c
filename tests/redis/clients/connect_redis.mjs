// Sessions of an Express application, in connect-redis.
import assert from "node:assert/strict";
import { once } from "node:events";
import { RedisStore } from "connect-redis";
import express from "express";
import session from "express-session";
import { createClient } from "redis";

const client = await createClient({ url: `redis://127.0.0.1:${process.argv[2]}` }).connect();
const store = new RedisStore({ client });
const app = express();
app.use(session({ store, secret: "tests", resave: false, saveUninitialized: false }));
app.get("/visit", (request, response) => {
  request.session.visits = (request.session.visits || 0) + 1;
  response.json(request.session.visits);
});
app.get("/look", (request, response) => response.json(request.session.visits || 0));
app.get("/logout", (request, response) => request.session.destroy(() => response.json(0)));
const server = app.listen(0, "127.0.0.1");
await once(server, "listening");

let cookie = "";
async function get(path) {
  const response = await fetch(`http://127.0.0.1:${server.address().port}${path}`, { headers: { cookie } });
  cookie = (response.headers.get("set-cookie") || cookie).split(";")[0];
  return response.json();
}

assert.deepEqual([await get("/visit"), await get("/visit"), await get("/look")], [1, 2, 2]);
const [stored, ...others] = await store.all();
assert.deepEqual([stored.visits, others], [2, []]);
assert.ok(await client.ttl(`sess:${stored.id}`) > 0);
await get("/logout");
assert.equal(await get("/look"), 0);

cookie = "";
await get("/visit");
assert.equal(await store.length(), 1);
await store.clear();
assert.equal(await get("/look"), 0);
server.close();
server.closeAllConnections();
await client.close();
