// An unguarded module that is not deterministic makes the states of replicas differ. The tests follow the messages and
// docs/repair.md.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { defineModule } from "@quorate/machine";
import { createMemoryHub, createMetrics, openReplica } from "@quorate/replica/open";
import { atEnd, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { loadConfig } from "../../src/config/load-config.ts";
import { INITIAL_STATE_FILE } from "../../src/config/new-cluster.ts";
import { readReplicaFiles } from "../../src/config/replica-files.ts";
import { allModules } from "../../src/services/services.ts";
import { run } from "../cli/run.ts";
import { read, replyValue, wordsOf, write } from "../power/requests.ts";

const NAMES = ["a", "b", "c"];
const KEYS = 200;
const page = readFileSync(new URL("../../../../docs/repair.md", import.meta.url), "utf8");

/**
 * Creates a cluster with the `quorate` subcommand in `command`, and starts its replicas with a nondeterministic module. On member
 * i, the module's command `dice.roll` stores the value `rolls[i]`, so different values make the states diverge.
 */
async function createCluster(command: readonly string[], rolls: readonly number[]) {
  const directory = join(temporaryDirectory("divergence"), "cluster");
  const members = NAMES.map((name, index) => `${name}=127.0.0.1:${9001 + index}`).join(",");
  expect(await run(...command, "--members", members, "--dir", directory)).toMatchObject({ code: 0 });
  const hub = createMemoryHub();
  const configOf = (index: number): string => join(directory, NAMES[index]!, "quorate.yaml");
  const open = async (index: number, rebuild = false) => {
    const loaded = await loadConfig({ file: configOf(index), env: {}, flags: new Map(), directory });
    const metrics = createMetrics();
    const dice = defineModule({ name: "dice", commands: { roll: (state) => void state.set("last", rolls[index]!) } });
    const replica = await openReplica({
      ...(await readReplicaFiles(loaded)),
      member: NAMES[index]!,
      directory: loaded.config.data,
      initialState: join(directory, NAMES[index]!, INITIAL_STATE_FILE),
      createTransport: () => hub.transport(index),
      modules: await allModules({}, { modules: [dice] }),
      rebuild,
      observer: metrics.observer,
    });
    atEnd(() => replica.close());
    return Object.assign(replica, { metrics });
  };
  const replicas = await Promise.all(NAMES.map((_, index) => open(index)));
  await waitUntil(() => replicas.every((replica) => replica.ready().ready));
  return { configOf, open, replicas };
}

const FILL = `MSET ${Array.from({ length: KEYS }, (_, key) => `key${key} ${key}`).join(" ")}`;

it("a diverged replica stops, refuses a plain restart and recover, and has all data after --rebuild", async () => {
  const rolls = [1, 1, 2];
  const { configOf, open, replicas } = await createCluster(["init"], rolls);
  await write(replicas[0]!, FILL);
  await write(replicas[0]!, "dice.roll");
  const { failure } = await replicas[2]!.stopped;
  expect(failure?.message).toMatch(/^the log or the state differs from that of a, b at commit \d+\..* --rebuild/);
  // No scrape reaches the stopped replica, so the others must report it.
  const divergedPeers = (): string[] =>
    replicas[0]!.status().members.flatMap(({ hasOtherState, name }) => (hasOtherState ? name : []));
  await waitUntil(() => divergedPeers().join() === "c");
  await expect(open(2)).rejects.toMatchObject({ code: "corruption", message: failure!.message });
  const recovered = join(temporaryDirectory("recover"), "recovered");
  expect(await run("recover", "apply", "--config", configOf(2), "--dir", recovered)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("the state of c differs from that of other members"),
  });
  expect(replyValue(await write(replicas[0]!, "SET later 1"))).toBe("OK");
  const size = replyValue(await read(replicas[1]!, "DBSIZE"));
  expect(size).toBeGreaterThan(KEYS);

  // The replica applies the command again.
  rolls[2] = 1;
  const rebuilt = await open(2, true);
  await waitUntil(() => rebuilt.ready().ready);
  expect(replyValue(await read(rebuilt, "DBSIZE"))).toBe(size);
});

it("if no majority agrees, the commands of the message continue from one replica with all its data", async () => {
  const { configOf, open, replicas } = await createCluster(["init"], [1, 2, 3]);
  await write(replicas[0]!, FILL);
  await write(replicas[0]!, "dice.roll");
  const size = replyValue(await read(replicas[1]!, "DBSIZE"));
  expect(size).toBeGreaterThanOrEqual(KEYS);
  const stopped = await Promise.all(replicas.map((replica) => replica.stopped));
  await expect(open(1)).rejects.toThrow("If no majority agrees");

  const [backUp = "", restore = ""] = stopped[1]!.failure!.message.match(/quorate .*?\.backup/g) ?? [];
  for (const command of [backUp, restore]) expect(page).toContain(command);
  const names: Readonly<Record<string, string>> = {
    "quorate.yaml": configOf(1),
    "chosen.backup": join(temporaryDirectory("backup"), "chosen.backup"),
  };
  const argumentsOf = (command: string) =>
    command.split(" ").flatMap((word, at) => (at === 0 ? [] : (names[word] ?? word)));
  expect(await run(...argumentsOf(backUp))).toMatchObject({ code: 0 });
  const restored = await createCluster(argumentsOf(restore), [0, 0, 0]);
  for (const replica of restored.replicas) {
    expect(replyValue(await read(replica, "DBSIZE"))).toBe(size);
    expect(replyValue(await read(replica, `GET key${KEYS - 1}`))).toBe(String(KEYS - 1));
  }
});

it("two replicas that differ refuse stale reads and backups too, and explain names the commands", async () => {
  const { open, replicas } = await createCluster(["init"], [1, 2, 1]);
  await replicas[2]!.close();
  await write(replicas[0]!, "dice.roll");
  await waitUntil(() => replicas[0]!.status().mode === "suspicious");
  expect(replicas[0]!.readStale(wordsOf("GET a"))).toEqual({ kind: "refused", reason: "diverged" });
  expect(replicas[0]!.readStale(wordsOf("USER.LIST"))).toMatchObject({ kind: "reply" });
  expect(replicas[0]!.backup()).toBeUndefined();
  expect(replicas[0]!.explain().diagnostics[0]).toMatchObject({
    what: expect.stringContaining("differs from that of b at commit"),
    todo: expect.stringMatching(/\(c\).*quorate backup --config/),
  });
  await open(2);
  await waitUntil(() => replicas[0]!.ready().ready);
  expect((await replicas[1]!.stopped).failure).toMatchObject({ code: "corruption" });
});
