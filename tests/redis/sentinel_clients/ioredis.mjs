// Increments a counter for each line of its input. The arguments are the ports of the sentinels.
import { createInterface } from "node:readline";
import Redis from "ioredis";

const sentinels = process.argv.slice(2).map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const redis = new Redis({ sentinels, name: "mymaster" }).on("error", () => {});
for await (const key of createInterface(process.stdin)) console.log(await redis.incr(key));
redis.disconnect();
