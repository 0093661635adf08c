// Measures the write rate of three members in signed-command mode, while the clients of the fourth member send as much work as it
// accepts.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { connect } from "@quorate/client";
import { importUserKey, keyUser } from "@quorate/client/keys";
import { tokenHash } from "@quorate/server";
import { endScope, freeOffset, RespClient, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";

const MEMBERS = 4;
const HONEST_CONNECTIONS = 48;
const FLOOD_CONNECTIONS = 8;
const WINDOW_MS = 5000;
/**
 * The time for which the clients of one member flood it with commands before the measurement begins. At first, the member can
 * exceed its rate limit by spending the allowance that it has saved while idle. The wait lets the flood use up this allowance.
 */
const SAVED_MS = 12_000;
const RATIO_MIN = 0.5;

type Commands = readonly (readonly string[])[];

/**
 * The kinds of load with which clients flood one member, by name. Each value is the batch of commands that one connection sends
 * before it reads the replies.
 */
const FLOODS: Readonly<Record<string, Commands>> = {
  "long scripts": [["EVAL", "for i = 1, 1e9 do end", "0"]],
  "short scripts": new Array(16).fill(["EVAL", "for i = 1, 1e4 do end", "0"]),
  "values of 100 KiB": new Array(4).fill(["SET", "flood", "x".repeat(100 * 1024)]),
  "small writes": new Array(1000).fill(["SET", "flood", "x"]),
};

export async function benchFlood(runs: number): Promise<object[]> {
  try {
    const signIn = await startWithSignedCommands();
    const honest = await Promise.all(Array.from({ length: HONEST_CONNECTIONS }, (_, at) => signIn(at % (MEMBERS - 1))));
    await writeRate(honest);
    const rows: object[] = [];
    for (const [flood, commands] of Object.entries(FLOODS)) {
      const pairs: { alone: number; beside: number; ratio: number }[] = [];
      for (let run = 0; run < runs; run++) {
        const alone = await writeRate(honest);
        const flooding = await Promise.all(Array.from({ length: FLOOD_CONNECTIONS }, () => signIn(MEMBERS - 1)));
        const stop = repeat(flooding, commands, () => undefined);
        await setTimeout(SAVED_MS);
        const beside = await writeRate(honest);
        await stop();
        pairs.push({ alone, beside, ratio: beside / alone });
      }
      const { alone, beside, ratio } = pairs.toSorted((left, right) => left.ratio - right.ratio)[runs >> 1]!;
      if (ratio < RATIO_MIN) process.exitCode = 1;
      rows.push({ flood, "writes/s without": alone, "writes/s beside it": beside, ratio: ratio.toFixed(2) });
    }
    return rows;
  } finally {
    await endScope();
  }
}

/**
 * Starts a cluster in signed-command mode, and creates one user for each member. Returns a function that connects to a member as that member's
 * user.
 */
async function startWithSignedCommands(): Promise<(member: number) => Promise<RespClient>> {
  const directory = join(temporaryDirectory("flood"), "cluster");
  const offset = await freeOffset(MEMBERS);
  const flags = ["--replicas", MEMBERS, "--byzantine", 1, "--admin", "--dir", directory, "--port-offset", offset];
  const local = startProcess([...(await quorateCommand()), "local", "--json", ...flags.map(String)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  local.stdout!.on("data", (text) => (output += text));
  await waitUntil(
    () => output.endsWith("}\n"),
    () => output,
  );
  separate((JSON.parse(output) as { members: { pid: number }[] }).members.map(({ pid }) => pid));
  const key = await importUserKey(readFileSync(join(directory, "admin.key"), "utf8"));
  const urls = Array.from({ length: MEMBERS }, (_, at) => `http://127.0.0.1:${8001 + offset + at}`);
  const admin = connect(urls, keyUser({ user: "admin", key }));
  const tokenOf = (member: number): string => String(member).repeat(32);
  for (let at = 0; at < MEMBERS; at++)
    await admin.command("USER.SET", `user${at}`, "MEMBER", `r${at + 1}`, "TOKENHASH", tokenHash(tokenOf(at)), "+@all");
  await admin.close();
  return async (member) => {
    const client = await RespClient.connect(7001 + offset + member);
    await waitUntil(
      async () => (await client.run("AUTH", tokenOf(member))) === "OK",
      () => "the sign-in fails",
    );
    return client;
  };
}

/**
 * Pins the process of the last member, which the benchmark floods with commands, to its own core, and all other processes to the
 * remaining cores. In production each member has its own host, so the flooded member must not take CPU time from the other
 * members or their clients.
 */
function separate(pids: readonly number[]): void {
  const last = availableParallelism() - 1;
  if (process.platform !== "linux" || last === 0) throw new Error("this benchmark needs Linux and two cores");
  for (const pid of [...pids, process.pid]) {
    const cores = pid === pids.at(-1) ? `${last}` : `0-${last - 1}`;
    execFileSync("taskset", ["--all-tasks", "--cpu-list", "--pid", cores, `${pid}`], { stdio: "ignore" });
  }
}

/** Makes each client send `commands` in a loop. Returns a function that stops the load. */
function repeat(
  clients: readonly RespClient[],
  commands: Commands,
  onReply: (reply: string) => void,
): () => Promise<unknown> {
  let isOver = false;
  const loops = clients.map(async (client) => {
    while (!isOver) {
      client.send(...commands);
      for (const reply of await client.replies(commands.length)) onReply(reply);
    }
  });
  // A replica closes a connection whose commands have timed out.
  const ended = Promise.allSettled(loops);
  return () => {
    isOver = true;
    return ended;
  };
}

async function writeRate(clients: readonly RespClient[]): Promise<number> {
  let writes = 0;
  const stop = repeat(clients, [["SET", "key", "value"]], (reply) => (writes += Number(reply === "OK")));
  await setTimeout(WINDOW_MS);
  const rate = Math.round((1000 * writes) / WINDOW_MS);
  await stop();
  return rate;
}
