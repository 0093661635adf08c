// Runs the commands of docs/regions.md, with real processes behind delayed links.
import type { MembersReport, StatusReport } from "@quorate/client/api";
import { RespClient, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { blocksOf, consoleExamples } from "./console-examples.ts";
import { openShell, readPage } from "./page-shell.ts";

const page = readPage("docs/regions.md");
const [local = "", init = "", change = ""] = blocksOf(page);
const MACHINES = [1, 2, 3];
const CLIENTS_EACH = 4;
const WAIT_MS = 120_000;

it("plan prints what the guide shows, and init chooses a window and lanes", async () => {
  const shell = await openShell();
  for (const { line, output } of consoleExamples(page))
    expect(await shell.run(line)).toContain(output.replace("…", ""));
  expect(await shell.run(init)).toContain("window: 9 open rounds\nlanes: on 3 of 3 links");
  expect(await shell.run("cat cluster/b/quorate.yaml")).toContain('  lanes: ["a", "c"]\n');
  const zones = init.replace("washington", "virginia").replace("--dir cluster", "--dir zones");
  expect(await shell.run(zones)).toContain("lanes: on 2 of 3 links");
  expect(await shell.run("cat zones/b/quorate.yaml")).toContain('  lanes: ["c"]\n');
});

it("a local cluster across regions loses and repeats no write while its window closes and opens", async () => {
  const shell = await openShell();
  const env = { QUORATE_REDIS_LISTEN: undefined, QUORATE_HTTP_LISTEN: undefined, QUORATE_PEERS_LISTEN: undefined };
  const names = { "npm start --": "exec quorate local" };
  const cluster = await shell.serve(`${local} --port-offset ${shell.offset}`, { names, env, until: /Ctrl-C/ });
  expect(cluster.output()).toContain("The window has 9 open rounds");
  const get = (machine: number, path: string) => fetch(`http://127.0.0.1:${shell.port(8000, machine)}${path}`);
  const statusOf = async (machine: number) => (await (await get(machine, "/v1/status")).json()) as StatusReport;
  const connect = (machine: number) => RespClient.connect(shell.port(7000, machine));

  const counts: number[] = [];
  let isOver = false;
  const write = async (machine: number): Promise<void> => {
    const writer = await connect(machine);
    const reader = await connect((machine % MACHINES.length) + 1);
    while (!isOver) {
      const reply = await writer.run("INCR", "n");
      expect(reply).toMatch(/^:\d+$/);
      const count = Number(reply.slice(1));
      counts.push(count);
      expect(Number(JSON.parse(await reader.run("GET", "n")))).toBeGreaterThanOrEqual(count);
    }
  };
  const load = Promise.all(MACHINES.flatMap((machine) => Array.from({ length: CLIENTS_EACH }, () => write(machine))));
  const servesWith = async (window: number): Promise<void> => {
    for (const machine of MACHINES)
      await waitUntil(async () => (await statusOf(machine)).cluster.window === window, `window ${window}`, WAIT_MS);
    const before = counts.length;
    await waitUntil(() => counts.length >= before + 100, `writes with window ${window}`, WAIT_MS);
    expect(((await (await get(1, "/v1/members")).json()) as MembersReport).window).toBe(window);
    expect(await (await get(1, "/metrics")).text()).toMatch(new RegExp(`^quorate_window ${window}$`, "m"));
  };
  const operate = async (): Promise<void> => {
    await servesWith(9);
    for (const line of change.split("\n")) {
      await shell.run(line);
      await servesWith(Number(line.split(" ").at(-1)));
    }
  };
  await Promise.all([load, operate().finally(() => (isOver = true))]);

  expect(counts.toSorted((a, b) => a - b)).toEqual(counts.map((_, at) => at + 1));
  for (const machine of MACHINES) expect(await (await connect(machine)).run("GET", "n")).toBe(`"${counts.length}"`);
  expect(await shell.run("quorate status")).toMatch(/window +9 open rounds/);
  const hasLanes = async () => /^quorate_peer_lanes{peer="r3"} [1-6]$/m.test(await (await get(2, "/metrics")).text());
  await waitUntil(hasLanes, "a lane", WAIT_MS);
  // The round trip between washington and dublin takes 136 ms. Load can only add to it.
  await waitUntil(async () => ((await statusOf(2)).members[2]!.rttMs ?? 0) > 130, "the delay of a link", WAIT_MS);
});
