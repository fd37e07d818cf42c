// A client of sentinel.py, which describes its arguments and output.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { createSentinel } from "redis";

const [password, ...hosts] = process.argv.slice(2);
const socket = { connectTimeout: 1000, ...(password && { tls: true, ca: readFileSync("ca.crt") }) };
const redis = await createSentinel({
  name: "mymaster",
  scanInterval: 3000, // it subscribes at only one sentinel, whose host may vanish
  sentinelRootNodes: hosts.map((host) => ({ host, port: 26379 })),
  nodeClientOptions: { socket, password: password || undefined },
  sentinelClientOptions: { socket },
}).on("error", () => {}).connect();
createInterface(process.stdin).on("close", () => process.exit()).on("line", async () => {
  const write = redis.incr("node-redis").then(() => redis.clientInfo())
    .then((info) => `laddr=${info.laddr}`).catch(String);
  console.log(await Promise.race([write, setTimeout(2000, "timeout")]));
});
