import { execFileSync, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { startCluster } from "./cluster.ts";
import { freePorts, pause, RespClient, startProcess, temporaryDirectory, waitUntil } from "./index.ts";
import { LOADER } from "./loader.ts";

const isAlive = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
};

const run = async (port: number, ...words: string[]) => (await RespClient.connect(port)).run(...words);

describe("clean-ups", () => {
  let started: { readonly pid: number; readonly directory: string };

  it("run after the test", () => {
    started = { pid: startProcess(["sleep", "600"]).pid!, directory: temporaryDirectory("kit") };
    expect([isAlive(started.pid), existsSync(started.directory)]).toEqual([true, true]);
  });

  it("have ended the processes and removed the directories of the test before", () => {
    expect([isAlive(started.pid), existsSync(started.directory)]).toEqual([false, false]);
  });

  it("end a child process when the process that started it is killed", async () => {
    const kit = join(import.meta.dirname, "index.ts");
    const program = `import { startProcess } from ${JSON.stringify(kit)};
      process.stdout.write(String(startProcess(["sleep", "600"]).pid));
      setInterval(() => {}, 1000);`;
    const parent = spawn(process.execPath, ["--import", LOADER, "--input-type=module", "-e", program]);
    let pid = 0;
    parent.stdout.on("data", (text) => (pid = Number(text)));
    await waitUntil(() => pid > 0 && isAlive(pid));
    await pause(100);
    parent.kill("SIGKILL");
    await waitUntil(() => !isAlive(pid), "the end of the child process");
  });
});

it("waitUntil names what it waited for when the time is up", async () => {
  await expect(waitUntil(() => false, "a miracle", 20)).rejects.toThrow("timed out after 20 ms waiting for a miracle");
});

it("two processes get different free ports, although nothing listens on them yet", async () => {
  const ports: number[] = [];
  for (let search = 0; search < 250; search++) ports.push(...(await freePorts(1)));
  const program = `import { freePorts } from ${JSON.stringify(new URL("ports.ts", import.meta.url))};
    for (let search = 0; search < 250; search++) console.log(String(await freePorts(1)));`;
  const flags = ["--import", LOADER, "--input-type=module", "-e", program];
  const others = execFileSync(process.execPath, flags, { encoding: "utf8" }).trim().split("\n").map(Number);
  expect(new Set([...ports, ...others]).size).toBe(500);
});

it("a cluster in this process serves Redis and HTTP, and a restarted replica keeps its ports", async () => {
  const cluster = await startCluster({ durability: "memory", redis: {}, http: {} });
  expect(await run(cluster.redisPort(0), "SET", "key", "value")).toBe("OK");
  const port = cluster.redisPort(1);
  await cluster.stop(1);
  await cluster.start(1);
  await cluster.serves(1);
  expect(cluster.redisPort(1)).toBe(port);
  expect(await (await fetch(`${cluster.httpUrl(1)}/v1/kv/key`)).text()).toBe("value");
});
