// For job_queues.py: bullmq_rate.mjs QUEUE IN_FLIGHT WAITING JOBS PORT... Adds a job whenever one
// is completed, through each port in turn. Prints a line after the warm-up, and one at the end.
import { writeSync } from "node:fs";
import { Queue, Worker } from "bullmq";

const name = process.argv[2];
const [inFlight, waiting, jobs, ...ports] = process.argv.slice(3).map(Number);
const warmUp = Math.ceil(jobs / 5);
const fail = (error) => { writeSync(1, `${error}\n`); process.exit(1); };
const connections = ports.slice(0, inFlight).map((port) => ({ host: "127.0.0.1", port }));
const queues = connections.map((connection) => new Queue(name, { connection }).on("error", fail));
let [added, completed] = [0, 0];

function add() {
  if (added === warmUp + jobs) return;
  queues[added++ % queues.length].add("job", { added }, { removeOnComplete: true }).catch(fail);
}

function onCompleted() {
  if (++completed === warmUp) writeSync(1, "started\n");
  if (completed < warmUp + jobs) return add();
  writeSync(1, "ended\n");
  process.exit(0);
}

for (const connection of connections) {
  new Worker(name, async () => {}, { connection, concurrency: inFlight / connections.length })
    .on("error", fail).on("completed", onCompleted);
}
for (let n = 0; n < inFlight + waiting; ++n) add();
