// The loads whose work is counted. Each runs through the connections of a server, on simulated members with the real engine and machine.
import { encodeCommand } from "@quorate/core";
import { type RecoverKey, recoverKey } from "@quorate/evm";
import { bytesOf, createMachine, MemoryStore, type Module } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { Connection, NO_SIGN_IN, type Outcome, type RouteHost, type RunningReplica } from "@quorate/server";
import { committeeOf, equalStakes, World } from "@quorate/sim";
import { testHost } from "@quorate/test-kit/host";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { readSettings } from "../../services/ledger/src/genesis.ts";
import { createLedgerModule } from "../../services/ledger/src/module/index.ts";
import { createRpcRoute } from "../../services/ledger/src/rpc/route.ts";
import { request } from "../../services/ledger/test/rpc.ts";
import { CHAIN_ID, Wallet, word } from "../../services/ledger/test/wallet.ts";

/** Runs the next operation of a client. */
type Client = () => Promise<unknown>;

export interface Load {
  readonly members: number;
  readonly byzantine: number;
  readonly clients: number;
  /** The number of operations that each client performs in the warm-up, and again in the measurement. */
  readonly operations: number;
  readonly modules?: () => readonly Module[];
  open(host: RouteHost, client: number, operations: number): Client;
}

const SETTLE_MS = 1500;
const FINISH_MS = 5;
const TOKEN = `0x${"c7".repeat(20)}`;
/**
 * EVM bytecode that does the work of an ERC-20 transfer: it computes the storage slots of two balances by hashing, changes both
 * balances, and emits a log with three topics.
 */
const TOKEN_CODE =
  "0x335f5260405f208054602435900390556004355f5260405f2080546024350190556024355f5260043533600160205fa300";

const command =
  (wordsOf: (client: number) => readonly string[]): Load["open"] =>
  ({ access, replica }, client) => {
    const connection = new Connection({ replica, access, onBroken: () => undefined });
    const words = wordsOf(client).map(bytesOf);
    return () =>
      new Promise((resolve, reject) =>
        connection.run(words, (reply) => (reply.kind === "error" ? reject(new Error(reply.text)) : resolve(reply))),
      );
  };

const set = (bytes: number) => command((client) => ["SET", `key${client}`, "v".repeat(bytes)]);

const transfer: Load["open"] = (host, _, operations) => {
  const route = createRpcRoute(host);
  const wallet = new Wallet(1);
  const requests = Array.from({ length: operations }, (_, at) => {
    const { raw } = wallet.sign({ to: TOKEN, data: `0xa9059cbb${word(at + 1).slice(2)}${word(1).slice(2)}` });
    return JSON.stringify(request("eth_sendRawTransactionSync", [raw]));
  });
  return async () => {
    const session = route.open(NO_SIGN_IN, undefined, {
      hold() {},
      hasTime: () => true,
      isClosed: false,
      nextTurn: async () => {},
    });
    const answer = await session.answer(requests.shift()!);
    session.close();
    if (answer?.includes('"status":"0x1"') !== true) throw new Error(`a transfer failed: ${answer}`);
  };
};

let walletKey: Uint8Array | undefined;
/**
 * Recovers the public key from the signature of a transaction at the first call, and returns the cached key at all later calls.
 * This works because one account signs all transactions of the benchmark. The benchmark uses this function instead of the native
 * code with which replicas recover keys, because that code is not available on every platform.
 */
const recoverOnce: RecoverKey = (hash, signature, parity) => (walletKey ??= recoverKey(hash, signature, parity));

const ledger = (): readonly Module[] => [
  createLedgerModule(readSettings({ chainId: CHAIN_ID, allocations: { [TOKEN]: { code: TOKEN_CODE } } }), recoverOnce),
];

const THREE = { members: 3, byzantine: 0, clients: 1, operations: 100 };
const tolerant = (members: number) => ({ members, byzantine: (members - 1) / 3, clients: 1 });

export const LOADS: Readonly<Record<string, Load>> = {
  write: { ...THREE, open: set(100) },
  "write, 64 clients": { ...THREE, clients: 64, operations: 20, open: set(100) },
  "write of 100 KiB": { ...THREE, operations: 20, open: set(100 * 1024) },
  read: { ...THREE, operations: 500, open: command(() => ["GET", "key"]) },
  "write, 4 Byzantine-tolerant members": { ...tolerant(4), operations: 40, open: set(100) },
  "write, 10 Byzantine-tolerant members": { ...tolerant(10), operations: 10, open: set(100) },
  "write, 19 Byzantine-tolerant members": { ...tolerant(19), operations: 4, open: set(100) },
  "transfer, 4 Byzantine-tolerant members": { ...tolerant(4), operations: 30, modules: ledger, open: transfer },
};

export class LoadRun {
  readonly world: World;
  readonly #load: Load;
  readonly #clients: readonly Client[];
  #hasAnswer = false;

  constructor(load: Load) {
    const { byzantine, clients, members, modules = () => [], open, operations } = load;
    this.#load = load;
    this.world = new World({
      seed: 1,
      committee: committeeOf({ stakes: equalStakes(members), fault: { byzantine, crash: byzantine > 0 ? 0 : 1 } }),
      delays: { kind: "even", from: 0.2, to: 0.2 },
      // Never flush, because a simulated flush copies the whole state.
      disk: { syncMs: 0.3, syncTailMs: 0, flushEveryMs: 1e9 },
      createMachine: (cluster) =>
        createMachine({ cluster, modules: [redisModule, ...modules()], store: new MemoryStore() }),
      observer: {
        failed(_, error) {
          throw error;
        },
      },
    });
    this.world.events.runUntil(SETTLE_MS);
    const hosts = this.world.replicas.slice(0, clients).map((_, member) => testHost(this.#serve(member, modules())));
    this.#clients = Array.from({ length: clients }, (_, at) => open(hosts[at % members]!, at, 2 * operations));
  }

  /** Runs the load once: each client sends its operations one after the other. */
  async run(): Promise<void> {
    const { events } = this.world;
    let running = this.#clients.length;
    const ended = this.#clients.map(async (client) => {
      for (let count = 0; count < this.#load.operations; count++) await client();
      running--;
    });
    for (await new Promise(setImmediate); running > 0; await new Promise(setImmediate)) {
      this.#hasAnswer = false;
      events.runUntil(events.now + SETTLE_MS, () => this.#hasAnswer);
      if (!this.#hasAnswer) throw new Error(`no client got an answer within ${SETTLE_MS} ms`);
    }
    await Promise.all(ended);
    // The other members finish the last operation.
    events.runUntil(events.now + FINISH_MS);
  }

  /**
   * Returns an adapter that lets a server, such as that of Redis, use the simulated member `member` as its replica. The adapter
   * forwards commands and reads to that member.
   */
  #serve(member: number, modules: readonly Module[]): RunningReplica {
    const replica = this.world.replicas[member]!;
    const relay =
      (answer: (outcome: Outcome) => void): Parameters<typeof replica.submit>[1] =>
      (result) => {
        if (result.kind !== "reply") throw new Error(`member ${member} gave no reply: ${result.kind}`);
        this.#hasAnswer = true;
        answer({ kind: "reply", reply: result.reply, index: replica.index, block: undefined });
      };
    const simulated: Partial<RunningReplica> = {
      submit: ({ notAfter, user, words }, answer) =>
        replica.submit(
          encodeCommand({ words, user, notAfter, session: undefined, clientSignature: undefined }),
          relay(answer),
        ),
      read: (words, answer) => replica.read(words, relay(answer)),
      readStale(words) {
        const result = replica.machine.query(words, 0, "");
        if (!("reply" in result)) throw new Error("a stale read waits for a deadline");
        return { kind: "reply", reply: result.reply, index: replica.index, block: undefined };
      },
    };
    return Object.assign(createSoloReplica({ modules, clock: () => replica.clock.wall }), simulated);
  }
}
