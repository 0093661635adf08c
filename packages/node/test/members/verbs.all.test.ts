// The commands about members, with real processes.
import { type ChildProcess, execFile } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { MembersReport } from "@quorate/client/api";
import { atEnd, endProcess, freeOffset, pause, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { inNamespaces, namespacesProblem } from "../../../../bench/cluster/network.ts";
import { run } from "../cli/run.ts";

const WAIT_MS = 120_000;

interface Started {
  readonly process: ChildProcess;
  output(): string;
  prints(text: string): Promise<void>;
}

function launch(command: readonly string[], cwd?: string): Started {
  const child = startProcess(command, { stdio: ["ignore", "pipe", "pipe"], ...(cwd === undefined ? {} : { cwd }) });
  let output = "";
  for (const stream of [child.stdout!, child.stderr!]) stream.on("data", (text) => (output += text));
  return {
    process: child,
    output: () => output,
    async prints(text) {
      await waitUntil(
        () => output.includes(text) || child.exitCode !== null,
        () => `${text} in ${output}`,
        WAIT_MS,
      );
      expect(output).toContain(text);
    },
  };
}

const READY = '"msg":"ready"';
const lastLine = (text: string): string => text.trimEnd().split("\n").at(-1)!;

async function startLocal(
  ...flags: readonly string[]
): Promise<Started & { readonly pids: ReadonlyMap<string, number> }> {
  const local = launch([...(await quorateCommand()), "local", ...flags]);
  atEnd(() => endProcess(local.process));
  await local.prints("Ctrl-C");
  const rows = [...local.output().matchAll(/^ +(r\d+) .* (\d+)$/gm)];
  return { ...local, pids: new Map(rows.map(([, name, pid]) => [name!, Number(pid)])) };
}

function hasMembers(url: string, wanted: string): Promise<void> {
  let found = "";
  const check = async (): Promise<boolean> => {
    await pause(100);
    const response = await fetch(`${url}/v1/members`);
    const text = await response.text();
    // On a busy machine, quorate local reports its start when most replicas serve.
    if (response.status === 503) {
      found = text;
      return false;
    }
    const { joining, members } = JSON.parse(text) as MembersReport;
    found = [...members.map(({ name, state }) => `${name} ${state}`), ...joining.map(({ name }) => name)].join(", ");
    return found === wanted;
  };
  return waitUntil(check, () => `${wanted} instead of ${found}`, WAIT_MS);
}

it("a dead member of three is replaced with one command on a survivor and one on the new machine", async () => {
  const offset = await freeOffset(4);
  const urlOf = (place: number): string => `http://127.0.0.1:${8_000 + place + offset}`;
  const { pids } = await startLocal("--replicas", "3", "--no-restart", "--port-offset", String(offset));
  // On a busy machine, this replica may not serve yet.
  const isWritten = async () => (await run("call", "--url", urlOf(3), "SET", "k", "v")).stdout === "OK\n";
  await waitUntil(isWritten, "the first write", WAIT_MS);
  process.kill(pids.get("r3")!, "SIGKILL");
  await hasMembers(urlOf(1), "r1 up, r2 up, r3 down");
  const refused = await run("member", "remove", "r2", "--url", urlOf(1));
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining("no quorum without r3") });

  const { stdout } = await run("member", "replace", "r3", "--url", urlOf(1));
  expect(stdout).toContain("needs both r1 and r2");
  const command = [...(await quorateCommand()), "join", lastLine(stdout), "--dir", temporaryDirectory("join")];
  for (const step of ["admitted as a joining member", '"msg":"open"']) {
    const killed = launch(command);
    await killed.prints(step);
    await endProcess(killed.process, "SIGKILL");
  }
  await launch(command).prints(READY);

  process.kill(pids.get("r1")!, "SIGKILL");
  await hasMembers(urlOf(4), "r1 down, r2 up, r3 up");
  expect((await run("call", "--url", urlOf(4), "APPEND", "k", "w")).stdout).toBe("(integer) 2\n");
});

it("a cluster enters Byzantine mode, replaces a member by a vote of its operators, and returns to crash mode", async () => {
  const offset = await freeOffset(5);
  const url = `http://127.0.0.1:${8_001 + offset}`;
  const call = async (...words: readonly string[]) => (await run("call", "--url", url, ...words)).stdout.trim();
  await startLocal("--replicas", "4", "--port-offset", String(offset));
  const urls = [1, 2, 3].map((place) => `http://127.0.0.1:${8_000 + place + offset}`).join(",");
  const keyFile = join(temporaryDirectory("operator"), "key.pem");
  const key = (await run("key", "make", keyFile)).stdout.trim();
  const approve = async (vote: string) =>
    (await run("vote", "cast", vote, "yes", "--key", keyFile, "--url", urls)).stdout;
  // On a busy machine, this replica may not serve yet.
  const fill = async () => (await call("EVAL", "for i = 1, 5000 do redis.call('SET', i, i) end", "0")) === "(nil)";
  await waitUntil(fill, "the first write", WAIT_MS);
  const enter = async () => (await call("MEMBER.FAULTS", "0", "1", "OPERATORS", "MAJORITY", key)) === "(integer) 1";
  await waitUntil(enter, "Byzantine mode", WAIT_MS);
  expect(await call("MEMBER.REMOVE", "r4", "FORCE")).toContain("only a vote of the operators");

  const { stdout } = await run("member", "replace", "r4", "--as", "r5", "--url", url);
  const vote = /vote cast (\d+) yes/.exec(stdout)![1]!;
  expect((await run("vote", "show", vote, "--url", urls)).stdout).toContain(/names the key (\w+)/.exec(stdout)![1]);
  expect(await approve(vote)).toContain("approved");
  const command = [...(await quorateCommand()), "join", lastLine(stdout), "--dir", temporaryDirectory("join")];
  await launch(command).prints(READY);
  await hasMembers(url, "r1 up, r2 up, r3 up, r5 up");

  const back = await call(
    "VOTE.OPEN",
    "system:operators",
    "back",
    "60000",
    "THEN",
    "4",
    "MEMBER.FAULTS",
    "1",
    "0",
    "FORCE",
  );
  expect(await approve(back.replace("(integer) ", ""))).toContain("approved");
  expect(await call("MEMBER.REMOVE", "r3")).toBe("(integer) 4");
  expect([await call("INCR", "5000"), await call("DBSIZE")]).toEqual(["(integer) 5001", "(integer) 5000"]);
});

it("quorate local starts added replicas, forgets removed ones, and continues with them after a restart", async () => {
  const offset = await freeOffset(5);
  const url = `http://127.0.0.1:${8_002 + offset}`;
  const flags = [
    "--replicas",
    "2",
    "--dir",
    join(temporaryDirectory("local"), "cluster"),
    "--port-offset",
    String(offset),
  ];
  const change = async (body: object): Promise<number> => {
    const headers = { "content-type": "application/json" };
    return (await fetch(`${url}/v1/members`, { method: "POST", headers, body: JSON.stringify(body) })).status;
  };
  const first = await startLocal(...flags);
  expect(await change({ kind: "add", name: "x", start: true })).toBe(400);
  expect(await change({ kind: "add", name: "r3", start: true })).toBe(200);
  await hasMembers(url, "r1 up, r2 up, r3 up");
  expect(await change({ kind: "replace", name: "r1", successor: "r4", start: true })).toBe(200);
  await hasMembers(url, "r2 up, r3 up, r4 up");
  await first.prints("r1 was removed from the cluster");
  expect(await change({ kind: "add", name: "r5", start: true })).toBe(200);
  await first.prints("r5 joins");
  process.kill(Number(/r5 joins \(process (\d+)/.exec(first.output())![1]), "SIGSTOP");
  expect((await run("member", "cancel", "r5", "--url", url)).code).toBe(0);
  await first.prints("r5 was removed from the cluster");
  await endProcess(first.process);
  expect(first.output()).not.toContain("exited");

  for (const more of [[], ["--in-process"]]) {
    const again = await startLocal(...flags, ...more);
    expect([...again.pids.keys()]).toEqual(["r2", "r3", "r4"]);
    expect(again.output()).toContain("Existing cluster of 3 replicas; 1 may crash.");
    await hasMembers(url, "r2 up, r3 up, r4 up");
    await endProcess(again.process);
  }
});

const MACHINES = ["laptop", "a", "b", "c", "spare"];

it.skipIf(namespacesProblem() !== undefined)("the commands of docs/members.md print what the page shows", async () => {
  const network = inNamespaces(MACHINES.length);
  atEnd(() => network.remove());
  const root = temporaryDirectory("machines");
  const quorate = await quorateCommand();
  for (const machine of MACHINES) mkdirSync(join(root, machine));
  const page = readFileSync(new URL("../../../../docs/members.md", import.meta.url), "utf8").replace(
    /10\.0\.0\.(\d)/g,
    (_, nth) => network.members[nth - 1]!.peer.host,
  );
  const text = [...page.matchAll(/^```console\n(.*?)^```/gms)].map(([, block]) => block).join("");
  const replicas = new Map<string, Started>();
  let token = "";
  for (const step of text.split(/^(?=\w+\$ )/m)) {
    const [, machine = "", line = "", expected = ""] = /^(\w+)\$ ([^\n]*)\n(.*)$/s.exec(step)!;
    const words = line.replace(" TOKEN ", ` ${token} `).split(" ").slice(1);
    const command = network.atReplica(MACHINES.indexOf(machine), [...quorate, ...words.filter((word) => word !== "&")]);
    const cwd = join(root, machine);
    if (line === "kill -9 %1") await endProcess(replicas.get(machine)!.process, "SIGKILL");
    else if (line.endsWith("&")) await replicas.set(machine, launch(command, cwd)).get(machine)!.prints(READY);
    else {
      const output = await new Promise<string>((resolve) =>
        execFile(command[0]!, command.slice(1), { cwd }, (_, stdout, stderr) => resolve(stdout + stderr)),
      );
      const pattern = expected
        .replace(/[.*+?^${}()|[\]\\]/g, "\\$&")
        .replace(/ +/g, " +")
        .replaceAll("…", "[^]*");
      expect(output, line).toMatch(new RegExp(`^${pattern}$`));
      if (/ member (add|replace) /.test(line)) expect((token = lastLine(output))).toMatch(/^qj1\S+$/);
    }
  }
  for (const removed of ["laptop", "c"]) {
    const { process: child } = replicas.get(removed)!;
    await waitUntil(() => child.exitCode === 0, `the end of ${removed}`, WAIT_MS);
  }
});
