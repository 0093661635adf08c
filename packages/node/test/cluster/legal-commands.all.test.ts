// Clients run the worst legal commands against replicas with a small heap, while one replica after the other is killed. Other
// clients write, and keep a record of what was acknowledged. `LEGAL_COMMANDS_MINUTES` sets another duration.

import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { commandTable } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { atEnd, encode, pause, RespClient, SEED, scaled, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { Chance } from "../../../../services/redis/test/module/compare/chance.ts";
import { filling, LegalCommands, type Words } from "../../../../services/redis/test/module/legal-commands.ts";
import { stateHashesOf } from "./state-hashes.ts";

const RUN_MS = Number(process.env["LEGAL_COMMANDS_MINUTES"] ?? scaled({ small: 0, all: 0.25, long: 60 })) * 60_000;
const MEMBERS = scaled({ small: 0, all: 5000, long: 20_000 });
const HEAP_MIB = 512;
const ATTACKERS = 3;
const WRITERS = 4;
/**
 * The Redis database of the clients whose writes must not be lost. The clients that send worst-case commands use database 0, and
 * may empty it, so it must be a different one.
 */
const WRITERS_DATABASE = "1";
const REPLY_MS = 15_000;
/**
 * How long a restarted replica may take to become ready. The limit is high because the replica must apply all worst-case commands
 * that ran while it was down, and the clients keep sending more.
 */
const READY_MS = 600_000;
const PAGE = 5000;
/**
 * The hostile commands of this test that the Redis server answers itself, without the state machine. Each of them reads much
 * data, or crashed the process in an earlier version.
 */
const SERVER_COMMANDS: readonly Words[] = [
  ["INFO", "all"],
  ["INFO", "everything"],
  ["COMMAND"],
  ["COMMAND", "DOCS"],
  ["CONFIG", "GET", "*"],
  ["CLIENT", "LIST"],
  ["SLOWLOG", "GET", "-1"],
  ["MEMORY", "USAGE", "set"],
  ["LATENCY", "DOCTOR"],
  ["CLUSTER", "SLOTS"],
  ["FLUSHDB"],
];
/**
 * Whether the clients that send worst-case commands may use this command. The excluded commands would affect another database, in
 * which the test checks that no write is lost.
 */
const isAllowed = (name: string): boolean => !["flushall", "swapdb", "move"].includes(name);

it(
  "replicas survive the worst legal commands, and lose nothing acknowledged while others are killed",
  async () => {
    const chance = new Chance(SEED);
    const cluster = await startProcessCluster({ nodeFlags: [`--max-old-space-size=${HEAP_MIB}`], readyMs: READY_MS });
    let until = performance.now() + RUN_MS;
    const isOver = (): boolean => performance.now() > until;
    const attackers = Array.from({ length: ATTACKERS }, () => new Attacker(cluster, new Chance(chance.below(2 ** 32))));
    const writers = Array.from({ length: WRITERS }, (_, index) => new Writer(cluster, index));
    const ends = await Promise.all([
      killInTurn(cluster, chance, isOver),
      ...attackers.map((attacker) => attacker.run(isOver)),
      ...writers.map((writer) => writer.run(isOver)),
    ]).finally(() => {
      until = 0;
    });
    const acknowledged = writers.reduce((sum, { numbers }) => sum + numbers.length, 0);
    const slowest = Math.max(...writers.map(({ slowestMs }) => slowestMs));
    console.log(
      `${attackers.reduce((sum, { answered }) => sum + answered, 0)} attacks, ${acknowledged} acknowledged writes, slowest ${slowest.toFixed(0)} ms, ${ends[0]} kills`,
    );
    expect(acknowledged).toBeGreaterThan(0);
    // The attacks of others must not use up what plain writes need.
    expect([...new Set(writers.flatMap(({ refusals }) => refusals))]).toEqual([]);

    for (let replica = 0; replica < cluster.size; replica++) {
      for (const writer of writers) expect(await writer.lost(replica)).toEqual([]);
      expect(failuresOf(cluster, replica)).toEqual([]);
    }
    await waitUntil(async () => new Set(await stateHashesOf(cluster)).size === 1, "equal states of all replicas");
  },
  RUN_MS + 2 * READY_MS,
);

/** Kills and restarts one random replica after another until `isOver` returns true. Returns the number of kills. */
async function killInTurn(cluster: ProcessCluster, chance: Chance, isOver: () => boolean): Promise<number> {
  let kills = 0;
  for (; !isOver(); kills++) {
    await pause(1000 + chance.below(8000));
    // None may have ended by itself.
    for (let replica = 0; replica < cluster.size; replica++) expect(endOf(cluster, replica)).toBeUndefined();
    const replica = chance.below(cluster.size);
    await cluster.kill(replica);
    await pause(chance.below(4000));
    await cluster.start(replica);
  }
  return kills;
}

function endOf(cluster: ProcessCluster, replica: number): string | undefined {
  const { exitCode, signalCode } = cluster.process(replica);
  if (exitCode === null && signalCode === null) return undefined;
  const log = readFileSync(join(cluster.directoryOf(replica), "log.jsonl"), "utf8");
  return `r${replica + 1} ended with ${exitCode ?? signalCode}: ${log.slice(-3000)}`;
}

/** Returns the error lines in a replica's log. They show that the replica failed, or did not trust its data after a kill. */
function failuresOf(cluster: ProcessCluster, replica: number): readonly string[] {
  const log = readFileSync(join(cluster.directoryOf(replica), "log.jsonl"), "utf8");
  return log.split("\n").filter((line) => line.includes('"level":"error"'));
}

/**
 * A client that sends valid commands with worst-case arguments. After each command it sends an ECHO, whose reply marks the end of
 * the command's reply, so that it need not parse that reply.
 */
class Attacker {
  answered = 0;
  readonly #cluster: ProcessCluster;
  readonly #chance: Chance;
  readonly #commands: LegalCommands;

  constructor(cluster: ProcessCluster, chance: Chance) {
    this.#cluster = cluster;
    this.#chance = chance;
    this.#commands = new LegalCommands(chance, commandTable([redisModule]), isAllowed);
  }

  async run(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      try {
        await this.#attack(isOver);
      } catch {
        // The replica was killed, or did not answer in time.
        await pause(100);
      }
    }
  }

  async #attack(isOver: () => boolean): Promise<void> {
    const socket = connect(this.#cluster.redisPort(this.#chance.below(this.#cluster.size)), "127.0.0.1");
    atEnd(() => socket.destroy());
    try {
      for (const words of filling(MEMBERS)) await answered(socket, [words]);
      for (let turn = 0; turn < 50 && !isOver(); turn++) {
        const commands = this.#next();
        await answered(socket, commands);
        this.answered += commands.length;
      }
    } finally {
      socket.destroy();
    }
  }

  #next(): readonly Words[] {
    const chance = this.#chance;
    if (chance.once(20)) return [chance.pick(SERVER_COMMANDS)];
    const commands = this.#commands.some();
    if (chance.once(8))
      return commands.map((words, at) => ["TIMER.SET", `timer ${at}`, String(chance.below(3000)), ...words]);
    return commands.length === 1 || chance.once(4) ? commands : [["MULTI"], ...commands, ["EXEC"]];
  }
}

let echoes = 0;

async function answered(socket: Socket, commands: readonly Words[]): Promise<void> {
  const mark = `end of reply ${echoes++}`;
  let tail = "";
  await new Promise<void>((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error("no answer")), REPLY_MS);
    const end = (settle: () => void): void => {
      clearTimeout(timer);
      socket.removeAllListeners();
      socket.on("error", () => {});
      settle();
    };
    socket.on("data", (bytes: Buffer) => {
      tail = (tail + bytes.toString("latin1", Math.max(0, bytes.length - 100))).slice(-100);
      if (tail.endsWith(`${mark}\r\n`)) end(resolve);
    });
    socket.on("error", (error) => end(() => reject(error)));
    socket.on("close", () => end(() => reject(new Error("closed"))));
    socket.write([...commands, ["ECHO", mark]].map(encode).join(""), "latin1");
  });
}

/** A client that appends increasing numbers to a list. It never sends a number twice. */
class Writer {
  /** The numbers whose append was acknowledged. */
  readonly numbers: number[] = [];
  slowestMs = 0;
  /** Errors that neither a killed replica nor a missing quorum explains. */
  readonly refusals: string[] = [];
  readonly #cluster: ProcessCluster;
  readonly #index: number;
  #next = 0;

  constructor(cluster: ProcessCluster, index: number) {
    this.#cluster = cluster;
    this.#index = index;
  }

  async run(isOver: () => boolean): Promise<void> {
    for (let replica = this.#index; !isOver(); replica++) {
      try {
        const client = await this.#connect(replica % this.#cluster.size);
        while (!isOver()) await this.#write(client);
      } catch {
        await pause(50);
      }
    }
  }

  async #write(client: RespClient): Promise<void> {
    const number = this.#next++;
    const began = performance.now();
    const reply = await client.run("RPUSH", `writer ${this.#index}`, String(number));
    if (reply.startsWith(":")) {
      this.numbers.push(number);
      this.slowestMs = Math.max(this.slowestMs, performance.now() - began);
      return;
    }
    if (!/^-(LOADING|TRYAGAIN|INDETERMINATE)/.test(reply)) this.refusals.push(reply);
    client.close();
    throw new Error(reply);
  }

  /**
   * Reads the list to which this writer appends numbers, and returns the acknowledged numbers that are missing from it on the
   * given replica. Throws if the acknowledged numbers are out of order, or if any number occurs twice.
   */
  async lost(replica: number): Promise<readonly number[]> {
    const client = await this.#connect(replica);
    const found: number[] = [];
    for (let from = 0; ; from += PAGE) {
      const reply = await client.run("LRANGE", `writer ${this.#index}`, String(from), String(from + PAGE - 1));
      const numbers = [...reply.matchAll(/"(\d+)"/g)].map(([, digits]) => Number(digits));
      found.push(...numbers);
      if (numbers.length < PAGE) break;
    }
    client.close();
    const all = new Set(found);
    expect(all.size).toBe(found.length);
    // A number without an answer may be applied much later, when its replica is back.
    const acknowledged = new Set(this.numbers);
    const inOrder = found.filter((number) => acknowledged.has(number));
    expect(inOrder).toEqual(inOrder.toSorted((a, b) => a - b));
    return this.numbers.filter((number) => !all.has(number));
  }

  async #connect(replica: number): Promise<RespClient> {
    const client = await RespClient.connect(this.#cluster.redisPort(replica));
    expect(await client.run("SELECT", WRITERS_DATABASE)).toBe("OK");
    return client;
  }
}
