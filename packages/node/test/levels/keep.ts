// Writes the files of this build's highest feature level: its commands, errors and vectors, and for each fault model a data
// directory and a backup. The log in crash mode has the examples of all commands, and two changes of the members.
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { concatBytes, LEVEL_MAX } from "@quorate/core";
import { bytesOf, printReply } from "@quorate/machine";
import { createMemoryHub } from "@quorate/replica/open";
import type { RunningReplica } from "@quorate/server";
import { splitLine } from "@quorate/test-kit/driver";
import { newDataDirectory, newGenesis, printGenesis, whenReady } from "../../src/index.ts";
import { EXAMPLE_GENESIS } from "../../src/services/services.ts";
import {
  digestsOf,
  type Facts,
  MODES,
  membersOf,
  openMember,
  pack,
  printCommands,
  printErrors,
  printVectors,
  repliesOf,
} from "./kept.ts";

const numbers = (count: number): string => Array.from({ length: count }, (_, at) => at).join(" ");

/**
 * The sample data that is saved for each feature level, so that later builds can prove that they still read it. Each entry has a
 * write that creates one kind of stored data, and a read that shows this data. No reply depends on the time.
 */
const DATA: readonly (readonly [write: string, read: string])[] = [
  ["SET text hello", "GET text"],
  [`SETRANGE long 20000 end`, "GETRANGE long -4 -1"],
  ["SET expiring 1 EXAT 7000000000", "EXPIRETIME expiring"],
  [`RPUSH list ${numbers(600)}`, "LRANGE list 597 -1"],
  [`HSET hash ${numbers(600)}`, "HGET hash 598"],
  ["HEXPIREAT hash 7000000000 FIELDS 1 2", "HEXPIRETIME hash FIELDS 1 2"],
  [`SADD set ${numbers(600)}`, "SCARD set"],
  [`ZADD sorted ${numbers(600)}`, "ZRANGE sorted -1 -1 WITHSCORES"],
  ["XADD stream 1-1 field value", "XRANGE stream - +"],
  ["XGROUP CREATE stream workers 0", "XPENDING stream workers"],
  ["PFADD visitors a b c", "PFCOUNT visitors"],
  ['SCRIPT LOAD "return 1"', "EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0"],
  ["PANEL.SET jury VOTERS ann bob", "PANEL.VOTERS jury"],
];

function submit(replica: RunningReplica, line: string): Promise<string> {
  const submission = { words: splitLine(line).map(bytesOf), user: "", notAfter: replica.now() + 60_000 };
  return new Promise((resolve, reject) =>
    replica.submit(submission, (outcome) =>
      outcome.kind === "reply" ? resolve(printReply(outcome.reply)) : reject(new Error(`${line}: ${outcome.kind}`)),
    ),
  );
}

async function runExamples(replicas: readonly RunningReplica[]): Promise<void> {
  // The examples about members would change them.
  const commands = [...replicas[0]!.commands.values()].filter(({ family }) => family !== "member");
  for (const [at, { examples }] of commands.entries()) {
    const lines = [...examples.map(({ run }) => run), "FLUSHALL", "SETTING.SET memory-limit 0 noeviction"];
    await Promise.all(lines.map((line) => submit(replicas[at % replicas.length]!, line)));
    if (at === commands.length >> 1) await submit(replicas[0]!, "MEMBER.SET r2 ADDRESS r2:9001");
  }
}

/** Removes a member while the state is too large to hash at once. The digest then depends on the pace of the hashing. */
async function removeMember(replica: RunningReplica): Promise<void> {
  await submit(replica, `MSET ${numbers(4000)}`);
  await submit(replica, "SETRANGE large 2500000 end");
  const replies: string[] = [];
  do replies.push(await submit(replica, "MEMBER.REMOVE r3 FORCE"));
  while (replies.at(-1)!.includes("PREPARING"));
  if (replies.length === 1 || replies.at(-1)!.startsWith("(error)"))
    throw new Error(`the removal must succeed after a preparation, but its replies are: ${replies.join(", ")}`);
  // The return to the fast checksum takes about as many commits.
  for (let count = 0; count < 2 * replies.length; count++) await submit(replica, "FLUSHALL");
}

async function keep(mode: (typeof MODES)[number], scratch: string, folder: string): Promise<void> {
  const byzantine = mode === "crash" ? 0 : 1;
  const genesis = newGenesis({
    ...EXAMPLE_GENESIS,
    // The lowest limits, so that each machine can run the kept files.
    heapBytes: 0,
    members: membersOf(3 + byzantine),
    fault: { crash: 1 - byzantine, byzantine },
  });
  const hub = createMemoryHub();
  const kept = join(scratch, mode);
  const directories = genesis.members.map(({ name }, at) => (at === 0 ? join(kept, "data") : `${kept}-${name}`));
  for (const directory of directories) await newDataDirectory({ directory, genesis });
  const replicas = await Promise.all(directories.map((directory, at) => openMember(at, hub, { genesis, directory })));
  let replies: Facts["replies"];
  try {
    await Promise.all(replicas.map((replica) => whenReady(replica)));
    const first = replicas[0]!;
    if (mode === "crash") {
      await runExamples(replicas);
      await removeMember(first);
    }
    const written = await Promise.all(DATA.map(([write]) => submit(first, write)));
    replies = repliesOf(
      first,
      DATA.map(([, read]) => read),
    );
    const failure = [...written, ...Object.values(replies)].find((reply) => reply.startsWith("(error)"));
    if (failure !== undefined) throw new Error(`the data cannot be written: ${failure}`);
    const backup = first.backup()!;
    writeFileSync(join(kept, "backup"), concatBytes([...backup.bytes]));
    backup.close();
  } finally {
    for (const replica of replicas) await replica.close();
  }
  const [digest, replayed] = await digestsOf(genesis, directories[0]!);
  if (digest !== replayed) throw new Error(`the log in ${mode} mode does not give the state that it has made`);
  pack(kept, folder);
  writeFileSync(join(folder, "genesis.json"), printGenesis(genesis));
  writeFileSync(join(folder, "facts.json"), `${JSON.stringify({ digest, replies } satisfies Facts, undefined, 2)}\n`);
}

/**
 * Writes the reference files for this build's highest feature level to `folder`, replacing its content. They list the commands
 * and errors, and hold sample data directories and backups. The repository keeps them, so that tests can check that later builds
 * behave the same at this level. The replicas that produce the files run in `scratch`.
 */
export async function keepLevel(folder: string, scratch: string): Promise<void> {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "commands.txt"), await printCommands(LEVEL_MAX));
  writeFileSync(join(folder, "errors.txt"), await printErrors());
  writeFileSync(join(folder, "vectors.txt"), printVectors());
  for (const mode of MODES) await keep(mode, scratch, join(folder, mode));
}
