// Many keys and one huge hash move in and out, with a heap of the import that is smaller than the data.
import { once } from "node:events";
import { scaled, startProcess, waitUntil } from "@quorate/test-kit";
import { quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { hasServers, sideAt, startServer, TIMEOUT_MS, write } from "./servers.ts";

const KEYS = scaled({ small: 10_000, all: 10_000, long: 1_000_000 });
const FILL = `for i = 1, ${KEYS} do redis.call('SET', 'user:' .. i, 'value ' .. i) end
for i = 1, ${KEYS / 10} do redis.call('HSET', 'huge', i, string.rep('x', 1000) .. i) end`;

it.runIf(hasServers)(
  `${KEYS} keys and a hash of ${KEYS / 10_000} MB move in and out`,
  async () => {
    const settings = { "enable-debug-command": "yes", "busy-reply-threshold": "600000" };
    const old = await startServer("redis-server", settings);
    const back = await startServer("redis-server", settings);
    const cluster = await startProcessCluster({
      replicas: 1,
      readyMs: TIMEOUT_MS,
      nodeFlags: ["--max-old-space-size=512"],
    });
    const ours = await sideAt(cluster.redisPort(0));
    await write(old, ["EVAL", FILL, "0"]);
    const [node, entry] = await quorateCommand();
    const command = [node!, "--max-old-space-size=96", entry!, "import", old.url, "--to", ours.url, "--follow"];
    const importer = startProcess(command, { stdio: ["ignore", "ignore", "pipe"] });
    let output = "";
    importer.stderr!.on("data", (text) => (output += text));
    const exit = once(importer, "exit");
    await waitUntil(() => output.includes("caught up") || importer.exitCode !== null, "the copy", TIMEOUT_MS);
    importer.kill("SIGINT");
    expect((await exit)[0], output).toBe(0);
    await write(back, ["REPLICAOF", "127.0.0.1", String(ours.port)]);
    const isLinked = async () => (await back.client.run("INFO", "replication")).includes("master_link_status:up");
    await waitUntil(isLinked, "the way back", TIMEOUT_MS);
    expect(await back.client.run("DBSIZE")).toBe(`:${KEYS + 1}`);
    expect(await back.client.run("DEBUG", "DIGEST")).toBe(await old.client.run("DEBUG", "DIGEST"));
  },
  TIMEOUT_MS,
);
