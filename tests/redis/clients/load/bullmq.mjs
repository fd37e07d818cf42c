// For job_loss.py: bullmq.mjs add|work CONNECTION COUNT. Prints the number of each job once it
// has been added, or has run.
import { writeSync } from "node:fs";
import { Queue, Worker } from "bullmq";

const [role, connection, count] = [process.argv[2], JSON.parse(process.argv[3]), process.argv[4]];
const report = (number) => writeSync(1, `job ${number}\n`);

if (role === "work") {
  const options = { connection, concurrency: 50, maxStalledCount: 100, removeOnComplete: { count: 0 } };
  new Worker("{jobs}", async (job) => void report(job.data), options).on("error", () => {});
} else {
  const queue = new Queue("{jobs}", { connection }).on("error", () => {});
  let next = 0;
  await Promise.all(Array.from({ length: 20 }, async () => {
    for (let number = next++; number < count; number = next++) {
      while (!await queue.add("job", number, { jobId: `n${number}` }).catch(() => null));
      report(number);
    }
  }));
  await queue.close();
}
