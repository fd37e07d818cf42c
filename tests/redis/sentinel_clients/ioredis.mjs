// A client of sentinel.py, which describes its arguments and output.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import Redis from "ioredis";

const [password, ...hosts] = process.argv.slice(2);
const tls = password ? { ca: readFileSync("ca.crt") } : undefined;
const redis = new Redis({
  sentinels: hosts.map((host) => ({ host, port: 26379 })),
  name: "mymaster",
  failoverDetector: true,
  connectTimeout: 2000,
  commandTimeout: 2000,
  ...(tls && { password, tls, sentinelTLS: tls, enableTLSForSentinelMode: true }),
}).on("error", () => {});
createInterface(process.stdin).on("close", () => process.exit()).on("line", async () => {
  const answer = await redis.incr("node").then(() => redis.client("INFO")).catch(String);
  console.log(answer.trim());
});
