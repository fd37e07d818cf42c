// socket.io's adapter: two servers share their rooms through publish/subscribe.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createAdapter } from "@socket.io/redis-adapter";
import Redis from "ioredis";
import { Server } from "socket.io";
import { io } from "socket.io-client";

const [first, second] = await Promise.all([1, 2].map(async () => {
  const [publisher, subscriber] = [1, 2].map(() => new Redis(Number(process.argv[2]), "127.0.0.1"));
  const http = createServer().listen(0, "127.0.0.1");
  await once(http, "listening");
  const server = new Server(http, { adapter: createAdapter(publisher, subscriber) });
  server.on("connection", (socket) => socket.join("room"));
  await subscriber.ping();  // its subscriptions have been acknowledged
  const client = io(`http://127.0.0.1:${http.address().port}`);
  await new Promise((go) => client.on("connect", go));
  return { server, client };
}));

const received = new Promise((go) => second.client.on("news", go));
first.server.to("room").emit("news", { text: "hello" });
assert.deepEqual(await received, { text: "hello" });
assert.equal((await first.server.in("room").fetchSockets()).length, 2);
process.exit(0);
