// `quorate local` with real processes. The first test is the default cluster test of the whole repository.
import type { ChildProcess } from "node:child_process";
import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import {
  atEnd,
  atScale,
  endProcess,
  freeOffset,
  RespClient,
  startProcess,
  temporaryDirectory,
  waitUntil,
} from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { describe, expect, it } from "vitest";
import { serversWith } from "../../src/services/services.ts";
import { run, start } from "./run.ts";

interface Shown {
  readonly directory: string;
  readonly clusterId: string;
  readonly proxy: string;
  readonly members: readonly { readonly name: string; readonly pid: number; readonly redis: string }[];
}

interface Local {
  readonly process: ChildProcess;
  /** Returns the text that the process has written to standard error so far. */
  errors(): string;
  /** Resolves with the description of the cluster that `quorate local --json` prints. */
  shown(): Promise<Shown>;
}

async function startLocal(...flags: readonly string[]): Promise<Local> {
  const child = startProcess([...(await quorateCommand()), "local", "--json", ...flags], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  let stdout = "";
  let stderr = "";
  child.stdout!.on("data", (text) => (stdout += text));
  child.stderr!.on("data", (text) => (stderr += text));
  return {
    process: child,
    errors: () => stderr,
    async shown() {
      await waitUntil(
        () => stdout.endsWith("}\n") || child.exitCode !== null,
        () => `the cluster: ${stderr}`,
        120_000,
      );
      expect(child.exitCode, stderr).toBeNull();
      return JSON.parse(stdout) as Shown;
    },
  };
}

/** Returns the flags that move a local cluster to ports that no other test uses. */
const ports = async (replicas: number) => ["--port-offset", String(await freeOffset(replicas))];

/** Runs a Redis command on a replica, and returns the reply. It retries until the replica accepts commands. */
async function redis({ redis: address }: { readonly redis: string }, ...words: readonly string[]): Promise<string> {
  let reply = "";
  const serves = async () => {
    const client = await RespClient.connect(Number(address.split(":").at(-1))).catch(() => undefined);
    if (client === undefined) return false;
    reply = await client.run(...words);
    client.close();
    return !/^-(LOADING|TRYAGAIN NOQUORUM)/.test(reply);
  };
  await waitUntil(serves, () => `${address}: ${reply}`, 60_000);
  return reply;
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    // A process that ended stays in the table until its parent has read its exit code.
    return !existsSync(`/proc/${pid}/stat`) || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "latin1"));
  } catch {
    return false;
  }
}

it("a local cluster keeps its data when a replica is killed, restarts it, and continues after a stop", async () => {
  const flags = ["--dir", join(temporaryDirectory("local"), "cluster"), ...(await ports(3))];
  const first = await startLocal("--replicas", "3", ...flags);
  const { clusterId, members, proxy } = await first.shown();
  const [r1, r2, r3] = members as [Shown["members"][number], Shown["members"][number], Shown["members"][number]];
  expect(await redis(r1, "SET", "a", "1")).toBe("OK");
  process.kill(r2.pid, "SIGKILL");
  expect(await redis(r3, "INCR", "a")).toBe(":2");
  const proxyPort = 6_380 + Number(flags.at(-1));
  expect([proxy, await redis({ redis: proxy }, "INCR", "b")]).toEqual([`redis://127.0.0.1:${proxyPort}`, ":1"]);
  await waitUntil(() => /r2 .*exited[\s\S]*r2 restarted/.test(first.errors()), first.errors);
  expect(await redis(r2, "GET", "a")).toBe('"2"');
  await endProcess(first.process);
  expect(first.process.exitCode).toBe(0);
  expect(members.filter(({ pid }) => isAlive(pid))).toEqual([]);

  const other = createServer();
  await new Promise<void>((resolve) => other.listen(proxyPort, "127.0.0.1", resolve));
  atEnd(() => void other.close());
  const second = await startLocal(...flags);
  const again = await second.shown();
  expect(again.clusterId).toBe(clusterId);
  expect(await redis(again.members[1]!, "GET", "a")).toBe('"2"');
  expect(await redis({ redis: again.proxy }, "INCR", "b")).toBe(":2");
  // After a kill of the parent, its replicas would still write while the directory is removed.
  await endProcess(second.process);
});

describe("quorate local", () => {
  it("exits 1 and names the ports that are in use", async () => {
    const offset = await freeOffset(3);
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(8_002 + offset, "127.0.0.1", resolve));
    const { code, stderr } = await run("local", "--replicas", "3", "--port-offset", String(offset));
    await new Promise((resolve) => server.close(resolve));
    expect(code).toBe(1);
    expect(stderr).toContain(`127.0.0.1:${8_002 + offset} (HTTP of r2, EADDRINUSE)`);
    expect(stderr).toContain("--port-offset");
  });

  it("exits 7 if the fault bounds are impossible", async () => {
    const { code, stderr } = await run("local", "--replicas", "4", "--byzantine", "2");
    expect(code).toBe(7);
    expect(stderr).toContain("n ≥ 3f + 2c + 1");
  });

  it("shows the address and process id of every replica, and commands as the caller types them", async () => {
    const env = { npm_lifecycle_event: "npx" };
    const offset = await freeOffset(1);
    const local = start(["local", "--in-process", "--replicas", "1", "--port-offset", String(offset)], { env });
    await waitUntil(
      () => local.output.stdout.includes("Ctrl-C"),
      () => local.output.stderr,
    );
    const row = /^ +r1 +(.*)$/m.exec(local.output.stdout)![1]!.split(/ +/);
    expect(row).toHaveLength(serversWith({}).length + 1);
    expect(row.slice(0, 2)).toEqual([`127.0.0.1:${7_001 + offset}`, `http://127.0.0.1:${8_001 + offset}`]);
    expect(row.at(-1)).toBe(String(process.pid));
    expect(local.output.stdout).toContain("npx quorate status");
    local.signal("SIGINT");
    expect(await local.code).toBe(0);
  });
});

describe.runIf(atScale("all"))("the processes of quorate local", () => {
  it("end when it is killed", async () => {
    const local = await startLocal("--replicas", "3", ...(await ports(3)));
    const { members, directory } = await local.shown();
    await endProcess(local.process, "SIGKILL");
    await waitUntil(() => !members.some(({ pid }) => isAlive(pid)), "the end of the replicas");
    rmSync(directory, { recursive: true });
  });

  it.runIf(process.platform === "linux")("end when it is killed while they start", async () => {
    const dir = join(temporaryDirectory("local"), "cluster");
    const { process: parent } = await startLocal("--replicas", "3", "--dir", dir, ...(await ports(3)));
    const path = `/proc/${parent.pid}/task/${parent.pid}/children`;
    let children: readonly string[] = [];
    await waitUntil(
      () => (children = readFileSync(path, "latin1").trim().split(" ")).length === 3,
      "the replicas",
      60_000,
    );
    await endProcess(parent, "SIGKILL");
    await waitUntil(() => !children.some((pid) => isAlive(Number(pid))), "the end of the replicas");
  });

  it.runIf(process.platform === "linux")("all serve when the cluster is shown, even if one starts slowly", async () => {
    const local = await startLocal("--replicas", "3", ...(await ports(3)));
    const path = `/proc/${local.process.pid}/task/${local.process.pid}/children`;
    const children = () => readFileSync(path, "latin1").trim().split(" ").map(Number);
    await waitUntil(() => children().length === 3, "the replicas", 60_000);
    const slow = children()[2]!;
    // The parent waits until its child has loaded the new program.
    await waitUntil(() => readFileSync(`/proc/${slow}/cmdline`, "latin1").includes("--config"), "the start", 60_000);
    process.kill(slow, "SIGSTOP");
    try {
      await waitUntil(() => local.errors().includes("still starting"), local.errors, 60_000);
    } finally {
      process.kill(slow, "SIGCONT");
    }
    for (const member of (await local.shown()).members) {
      const client = await RespClient.connect(Number(member.redis.split(":").at(-1)));
      expect(await client.run("SET", "a", "1")).toMatch(/OK/);
      client.close();
    }
    await endProcess(local.process);
  });

  it("are not restarted with --no-restart, and can be started by hand", async () => {
    const local = await startLocal("--replicas", "3", "--no-restart", ...(await ports(3)));
    const { directory, members } = await local.shown();
    process.kill(members[2]!.pid, "SIGKILL");
    const config = join(directory, "r3", "quorate.yaml");
    await waitUntil(() => local.errors().includes(`start --config ${config}`), local.errors);
    const replica = start(["start", "--config", config]);
    await replica.sent("ready");
    replica.signal("SIGTERM");
    expect(await replica.code).toBe(0);
    await endProcess(local.process);
  });

  it.for(["before", "after"])("serve on if a folder is lost %s its process ends, also after a stop", async (when) => {
    const flags = ["--dir", join(temporaryDirectory("local"), "cluster"), ...(await ports(3))];
    const first = await startLocal("--replicas", "3", ...flags);
    const { directory, members } = await first.shown();
    const lose = () => renameSync(join(directory, "r3"), join(directory, "../lost"));
    if (when === "before") lose();
    process.kill(members[2]!.pid, "SIGKILL");
    await waitUntil(() => first.errors().includes("exited"), first.errors, 60_000);
    if (when === "after") {
      lose();
      // On a slow machine, the replica may have started again meanwhile.
      first.process.stderr!.on("data", () => {
        const pid = /restarted \(process (\d+)\)\n$/.exec(first.errors())?.[1];
        if (pid !== undefined && isAlive(Number(pid))) process.kill(Number(pid), "SIGKILL");
      });
    }
    const message = /r3 stays down, because .*r3 is gone; .* member replace r3/;
    await waitUntil(() => message.test(first.errors()), first.errors, 60_000);
    expect(await redis(members[0]!, "SET", "a", "1")).toBe("OK");
    await endProcess(first.process);
    expect(first.process.exitCode).toBe(0);

    const second = await startLocal(...flags);
    const again = await second.shown();
    expect(again.members.map(({ name }) => name)).toEqual(["r1", "r2"]);
    await waitUntil(() => message.test(second.errors()), second.errors);
    expect(await redis(again.members[1]!, "GET", "a")).toBe('"1"');
    await endProcess(second.process);
  });

  it("are not restarted if one refuses to run: its exit code is that of the command", async () => {
    const flags = ["--dir", join(temporaryDirectory("local"), "cluster"), ...(await ports(3))];
    const first = await startLocal("--replicas", "3", ...flags);
    const { directory } = await first.shown();
    await endProcess(first.process);
    const changed = await run("local", ...flags, "--replicas", "5");
    expect(changed.code).toBe(7);
    expect(changed.stderr).toContain("--replicas");
    rmSync(join(directory, "r2", "key.pem"));
    const second = start(["local", ...flags], { self: await quorateCommand() });
    expect(await second.code).toBe(7);
    expect(second.output.stderr).toMatch(/r2 \(process \d+\) exited with code 7 .*key\.pem/s);
  });
});
