// BullMQ: priorities, delays, retries, a flow, events, and the removal of a queue.
import assert from "node:assert/strict";
import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";

const connection = { host: "127.0.0.1", port: Number(process.argv[2]) };
const queue = new Queue("mail", { connection });
const events = new QueueEvents("mail", { connection });
const flows = new FlowProducer({ connection });
await events.waitUntilReady();

const runs = [];
const workers = [1, 2].map(() => new Worker("mail", async (job) => {
  if (job.name === "flaky" && job.attemptsMade === 0) throw new Error("try again");
  if (job.name === "parent") return Object.values(await job.getChildrenValues()).length;
  runs.push(job.data.n);
  return job.data.n;
}, { connection, concurrency: 10 }));
for (const one of [queue, events, ...workers]) one.on("error", assert.ifError);

const options = [{}, { priority: 3 }, { delay: 200 }, { attempts: 2, backoff: 50 }];
const numbers = [...Array(200).keys()];
await queue.addBulk(numbers.map((n) =>
  ({ name: n % 4 === 3 ? "flaky" : "plain", data: { n }, opts: options[n % 4] })));
const flow = await flows.add({ name: "parent", queueName: "mail",
  children: [200, 201].map((n) => ({ name: "child", queueName: "mail", data: { n } })) });
assert.equal(await flow.job.waitUntilFinished(events), 2);
while (await queue.getCompletedCount() < 203) await new Promise((go) => setTimeout(go, 20));
assert.deepEqual(runs.sort((a, b) => a - b), [...numbers, 200, 201]);

await Promise.all(workers.map((worker) => worker.close()));
await queue.obliterate();
assert.equal(await queue.getCompletedCount(), 0);
await Promise.all([queue.close(), events.close(), flows.close()]);
