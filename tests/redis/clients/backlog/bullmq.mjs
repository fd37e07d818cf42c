// BullMQ with 100,000 waiting, due and failed jobs.
import assert from "node:assert/strict";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";

const JOBS = 100000;
const connection = { host: "127.0.0.1", port: Number(process.argv[2]) };
const queue = new Queue("{backlog}", { connection });
const redis = new Redis(connection);

// It writes the jobs directly, because each addition through BullMQ is a script.
async function fill(state) {
  for (let first = 0; first < JOBS; first += 1000) {
    const ids = [...Array(1000).keys()].map((n) => `${state}${first + n}`);
    const batch = redis.pipeline();
    for (const id of ids) batch.hset(queue.toKey(id), { name: "note", data: "{}", opts: "{}", timestamp: 1 });
    if (state === "wait") batch.lpush(queue.toKey(state), ids);
    else batch.zadd(queue.toKey(state), ids.flatMap((id) => [1, id]));
    for (const [error] of await batch.exec()) assert.ifError(error);
  }
}

await fill("wait");
await queue.pause();
await queue.resume();
assert.equal(await queue.getWaitingCount(), JOBS);
await queue.drain();
assert.equal(await queue.getWaitingCount(), 0);

await fill("failed");
assert.equal((await queue.clean(0, 0, "failed")).length, JOBS);

await fill("delayed");
const worker = new Worker(queue.name, null, { connection });
assert.equal((await worker.getNextJob("token")).name, "note");
await worker.close();
await queue.obliterate({ force: true });
assert.equal(await queue.getJobCountByTypes(), 0);
await Promise.all([queue.close(), redis.quit()]);
