// CPU time of the engine alone: replicas in one process, without disk, sockets or a real state machine.
//   node --conditions=@quorate/source --import tsx packages/engine/bench/iteration.ts [members] [seconds] [byzantine]
// Prints the median of several runs per replica: microseconds for each round, and for each command.
import { createHash, generateKeyPairSync, sign, verify } from "node:crypto";
import { createCommittee, defaultCrash } from "@quorate/core";
import {
  type Commit,
  type Crypto,
  createRuntime,
  DEFAULT_RULES,
  DEFAULT_TUNING,
  type LogRecord,
  type Progress,
  type Runtime,
  type StateMachine,
  type Ticket,
} from "../src/index.ts";

interface Client extends Ticket {
  done(): void;
}

class CountingMachine implements StateMachine<Client> {
  index = 0;
  readonly nextDeadline = Number.POSITIVE_INFINITY;

  apply({ blocks, index }: Commit<Client>): Progress {
    this.index = index;
    for (const { tickets } of blocks) for (const ticket of tickets ?? []) ticket.done();
    return "done";
  }

  digest(): string {
    return "00";
  }
}

const [members = 3, seconds = 1, byzantine = 0] = process.argv.slice(2).map(Number);
const RUNS = 5;

/** Runs closed-loop clients, spread over the replicas, for some CPU time. */
function run(connections: number): {
  readonly perRound: number;
  readonly perCommand: number;
  readonly commandsPerRound: number;
} {
  // Callbacks in order of arrival stand for the event loop and the network.
  let queue: (() => void)[] = [];
  const committee = createCommittee({
    members: Array.from({ length: members }, (_, at) => ({ name: `r${at}`, stake: 1, publicKey: new Uint8Array(0) })),
    fault: { crash: defaultCrash(members, byzantine), byzantine },
  });
  const keys = committee.members.map(() => generateKeyPairSync("ed25519"));
  const cryptoOf = (self: number): Crypto => ({
    hash: (bytes) => createHash("sha256").update(bytes).digest(),
    sign: (digest) => sign(null, digest, keys[self]!.privateKey),
    verify: (member, digest, signature) => verify(null, digest, keys[member]!.publicKey, signature),
  });
  const replicas: Runtime<Client>[] = committee.members.map((_, self) =>
    createRuntime<Client>(
      { committee, self, rules: DEFAULT_RULES, tuning: DEFAULT_TUNING },
      {
        loop: {
          now: () => performance.now(),
          wall: () => Date.now(),
          defer: (iterate) => queue.push(iterate),
          wakeAt: () => undefined,
        },
        blockLog: {
          append: () => 0,
          sync: (done) => queue.push(done),
          find: () => undefined,
          read: (_position, _bytesMax, done: (records: readonly LogRecord[]) => void) => done([]),
          forget: () => undefined,
        },
        links: {
          send: (to, _channel, frame) => queue.push(() => replicas[to]!.receive(self, frame)),
          flush: () => undefined,
        },
        machine: new CountingMachine(),
        crypto: cryptoOf(self),
      },
    ),
  );
  const iterate = () => {
    const ready = queue;
    queue = [];
    for (const callback of ready) callback();
  };
  for (const replica of replicas) replica.start({ records: [], lostDisk: false });
  for (const self of replicas.keys())
    for (const peer of replicas.keys()) if (peer !== self) replicas[self]!.linkUp(peer);
  for (let step = 0; step < 50; step++) iterate();

  const command = new Uint8Array(130).fill(65);
  let commands = 0;
  let isStopping = false;
  for (let connection = 0; connection < connections; connection++) {
    const replica = replicas[connection % members]!;
    const client: Client = {
      fail: () => {
        if (!isStopping) throw new Error("a command was refused");
      },
      done: () => {
        commands += 1;
        queue.push(() => replica.submit(command, client));
      },
    };
    replica.submit(command, client);
  }
  const measure = (duration: number) => {
    const before = { commands, round: replicas[0]!.status().round, cpu: process.cpuUsage() };
    let used = 0;
    while (used < duration) {
      for (let step = 0; step < 200; step++) iterate();
      const { system, user } = process.cpuUsage(before.cpu);
      used = user + system;
    }
    const rounds = replicas[0]!.status().round - before.round;
    const done = commands - before.commands;
    return { perRound: used / members / rounds, perCommand: used / members / done, commandsPerRound: done / rounds };
  };
  measure(300_000);
  const result = measure(seconds * 1_000_000);
  isStopping = true;
  for (const replica of replicas) replica.stop();
  return result;
}

const median = (values: readonly number[]): string => values.toSorted((a, b) => a - b)[values.length >> 1]!.toFixed(1);

for (const connections of [1, 16, 64, 256]) {
  const runs = Array.from({ length: RUNS }, () => run(connections));
  const perRound = median(runs.map((result) => result.perRound));
  const perCommand = median(runs.map((result) => result.perCommand));
  const commandsPerRound = median(runs.map((result) => result.commandsPerRound));
  console.log(
    `${connections} connections: ${perRound} us a round, ${perCommand} us a command, ${commandsPerRound} commands a round`,
  );
}
