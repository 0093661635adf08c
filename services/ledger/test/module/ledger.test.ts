import { createdAddress, type RecoverKey, recoverKey } from "@quorate/evm";
import { MemoryStore, printReply } from "@quorate/machine";
import { replyValue } from "@quorate/sim";
import { atScale, SEED, scaled } from "@quorate/test-kit";
import { clusterOf, Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { Chance } from "../../../../packages/evm/test/chance.ts";
import { readSettings } from "../../src/genesis.ts";
import { absentLedger } from "../../src/module/commands.ts";
import { createLedgerModule } from "../../src/module/index.ts";
import { nativeRecover } from "../../src/recover.ts";
import {
  CHAIN_ID,
  CLOCK,
  COUNTER,
  FUNDS,
  HISTORIAN,
  LOGGER,
  ledgerOf,
  REVERTER,
  SLOWEST,
  Wallet,
  word,
} from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const CAROL = new Wallet(3).address;

describe("blocks", () => {
  it("a commit with transactions is one block, and other commits make none", () => {
    const ledger = new LedgerDriver();
    const sent = [ledger.alice, ledger.bob, ledger.alice].map((wallet) => wallet.sign({ to: COUNTER, data: word(7) }));
    ledger.run("SET", "a", "1");
    expect(ledger.keys).toEqual([]);
    expect(ledger.send(...sent)).toEqual(["success", "success", "success"]);
    ledger.idle(3_600_000);
    const [first, block] = [0, "latest"].map((number) => ledger.rpc("eth_getBlockByNumber", number, false));
    expect(block).toMatchObject({ number: "0x1", parentHash: first.hash, transactions: sent.map(({ hash }) => hash) });
    expect(ledger.rpc("eth_getTransactionReceipt", sent[2]!.hash)).toMatchObject({
      blockHash: block.hash,
      cumulativeGasUsed: block.gasUsed,
      logs: [{ address: COUNTER, topics: [word(7)], data: word(3), logIndex: "0x2" }],
    });
  });

  it("emptyBlockSeconds adds one block after each idle period", () => {
    const ledger = new LedgerDriver({ emptyBlockSeconds: 10 });
    const heights = [0, 6, 6, 6, 6].map((seconds, at) => {
      ledger.idle(1000 * seconds);
      if (at < 2) ledger.send(ledger.alice.sign({ to: CAROL }));
      return ledger.height;
    });
    expect(heights).toEqual([1, 2, 2, 3, 3]);
  });

  it("a query during a commit sees only finished blocks", () => {
    const ledger = new LedgerDriver();
    const sent = [1, 2].map(() => ledger.alice.sign({ to: CAROL, value: 5 }));
    const seen = new Set<string>();
    ledger.paused = () =>
      void seen.add(
        `${ledger.height} ${ledger.balance(CAROL)} ${ledger.rpc("eth_getTransactionReceipt", sent[0]!.hash)?.status}`,
      );
    ledger.send(...sent);
    expect([...seen]).toEqual(["0 0 undefined", "1 10 0x1"]);
  });

  it.runIf(atScale("all"))("historyBytes bounds the records, and an old transaction still does not run again", () => {
    const ledger = new LedgerDriver({ historyBytes: 5000 });
    const sent = Array.from({ length: 330 }, () => ledger.alice.sign({ to: COUNTER }));
    const counts = [sent.slice(0, 270), sent.slice(270)].map((part) => {
      for (const transaction of part) ledger.send(transaction);
      return ledger.keys.length;
    });
    expect(counts[1]).toBe(counts[0]);
    expect(ledger.rpc("eth_getTransactionReceipt", sent[0]!.hash)).toBeNull();
    expect(() => ledger.rpc("eth_getLogs", { fromBlock: "0x1" })).toThrow("pruned history");
    expect(ledger.rpc("eth_getLogs", { fromBlock: "earliest", address: COUNTER }).at(-1).data).toBe(word(330));
    expect(ledger.send(sent[0]!)).toEqual(["(error) ETH nonce too low: next nonce 330, tx nonce 0"]);
  });

  it("a call on an idle ledger runs at the current time", () => {
    const ledger = new LedgerDriver();
    ledger.time = 5_000_000;
    expect(ledger.rpc("eth_call", { to: CLOCK })).toBe(word(5000) + word(1).slice(2));
  });

  it.runIf(atScale("all"))("a call at an old block sees the hashes of that time", () => {
    const ledger = new LedgerDriver();
    while (ledger.height < 258) ledger.send(ledger.alice.sign({ to: CAROL }));
    for (const block of [2, 3, 4, 258]) {
      const { parentHash } = ledger.rpc("eth_getHeaderByNumber", block);
      expect(ledger.rpc("eth_call", { to: HISTORIAN, data: word(1) }, block)).toBe(parentHash);
      expect(ledger.rpc("eth_call", { to: HISTORIAN, data: word(1) }, "latest", null, { number: block })).toBe(
        parentHash,
      );
    }
  });

  it("a restarted machine continues the same chain", () => {
    const store = new MemoryStore();
    const steady = new LedgerDriver();
    const before = new LedgerDriver({}, { store });
    const sent = [0, 2, 1].map((nonce) => steady.alice.sign({ nonce, to: COUNTER }));
    for (const ledger of [steady, before]) ledger.send(...sent.slice(0, 2));
    before.machine.flush();
    const after = new LedgerDriver({}, { store });
    for (const ledger of [steady, after]) [ledger.send(sent[2]!), ledger.idle()];
    expect(after.height).toBe(3);
    expect(after.machine.digest).toBe(steady.machine.digest);
  });
});

describe("transactions", () => {
  it("an invalid transaction gets geth's error and changes nothing", () => {
    const ledger = new LedgerDriver({
      minGasPrice: "2",
      senders: [1, 2].map((key) => new Wallet(key).address),
      deployers: [],
    });
    const sign = (fields: object, wallet = ledger.alice) =>
      wallet.sign({ nonce: 0, to: CAROL, price: 2, ...fields }).raw;
    const cases: readonly (readonly [string, string])[] = [
      ["0x02c0", "invalid transaction encoding"],
      ["0xabc", "must be bytes in hexadecimal"],
      ["0x03c0", "transaction type not supported"],
      [`${sign({}).slice(0, -64)}${"ff".repeat(32)}`, "invalid sender"],
      [sign({ value: 1 }).replace(`${CAROL.slice(2)}01`, `${CAROL.slice(2)}02`), "not authorized to send"],
      [sign({ chainId: 1 }), "invalid chain id"],
      [sign({ value: FUNDS }), "insufficient funds for gas * price + value"],
      [sign({ value: FUNDS, nonce: 1 }), "insufficient funds for gas * price + value"],
      [sign({ gas: 20_999 }), "intrinsic gas too low"],
      [sign({ gas: 2 ** 24 + 1 }), "gas limit too high"],
      [sign({ price: 1 }), "transaction underpriced"],
      [sign({ nonce: 1025 }), "nonce too high"],
      [sign({ data: `0x${"00".repeat(128 * 1024)}` }), "oversized data"],
      [sign({ to: "0x" }), "not authorized to deploy"],
      [sign({}, new Wallet(3)), "not authorized to send"],
    ];
    for (const [raw, words] of cases) expect(printReply(ledger.run("ETH.SEND", raw, "PARK"))).toContain(words);
    expect(ledger.keys).toEqual([]);
  });

  it("a reverted transaction uses its nonce, and pays its gas to the fee recipient", () => {
    const ledger = new LedgerDriver({ feeRecipient: CAROL });
    const sent = ledger.alice.sign({ to: REVERTER, value: 9, data: "0xbeef", price: 3 });
    expect(ledger.send(sent, sent)).toEqual(["failed", "known"]);
    const receipt = ledger.rpc("eth_getTransactionReceipt", sent.hash);
    expect(receipt).toMatchObject({ status: "0x0", failure: "revert", revertReason: "0xbeef" });
    const fee = 3n * BigInt(receipt.gasUsed);
    expect([ledger.alice.address, CAROL, REVERTER].map((address) => ledger.balance(address))).toEqual([
      FUNDS - fee,
      fee,
      0n,
    ]);
  });

  it("a deployed contract has its code, and the estimate suffices for a call", () => {
    const ledger = new LedgerDriver();
    ledger.send(ledger.alice.sign({ data: "0x6360015f555f526004601cf3" }));
    const to = createdAddress(ledger.alice.address, 0n);
    expect(ledger.rpc("eth_getCode", to)).toBe("0x60015f55");
    const gas = Number(ledger.rpc("eth_estimateGas", { to }));
    expect(ledger.send(ledger.alice.sign({ to, gas: gas - 1 }), ledger.alice.sign({ to, gas }))).toEqual([
      "failed",
      "success",
    ]);
    expect(ledger.rpc("eth_getStorageAt", to, "0x0")).toBe(word(1));
  });

  it.runIf(atScale("all"))("the slowest transaction fails at the step limit, and uses its nonce", () => {
    const ledger = new LedgerDriver();
    const sent = ledger.alice.sign({ to: SLOWEST, gas: 2 ** 24 });
    expect(ledger.send(sent)).toEqual(["failed"]);
    expect(ledger.rpc("eth_getTransactionReceipt", sent.hash)).toMatchObject({
      failure: "out-of-steps",
      gasUsed: "0x1000000",
    });
  });

  it.runIf(atScale("all"))("a transaction that reads records until its steps end fails, and pays its gas", () => {
    const ledger = new LedgerDriver();
    const endless = ledger.alice.sign({ to: HISTORIAN, data: word(0), gas: 2 ** 24, price: 1 });
    expect(ledger.send(endless)).toEqual(["failed"]);
    expect(ledger.balance(ledger.alice.address)).toBe(FUNDS - 2n ** 24n);
  });

  it("FLUSHALL and maxmemory do not affect the ledger", () => {
    const ledger = new LedgerDriver();
    ledger.send(ledger.alice.sign({ to: CAROL, value: 5 }));
    for (const line of ["FLUSHALL", "SET a 1", "SETTING.SET memory-limit 1 noeviction", "SET a 2"]) ledger.cli(line);
    expect(ledger.machine.isFull).toBe(true);
    expect(ledger.send(ledger.alice.sign({ to: CAROL, value: 5 }))).toEqual(["success"]);
    expect(ledger.balance(CAROL)).toBe(10n);
  });
});

describe("parked transactions", () => {
  it("shuffled and repeated transactions of one sender run once each, in the order of their nonces", () => {
    const ledger = new LedgerDriver();
    const chance = new Chance(`${SEED}`);
    const sent = Array.from({ length: scaled({ small: 100, all: 1000 }) }, () => ledger.alice.sign({ to: COUNTER }));
    const waiting = [...sent, ...sent];
    while (waiting.length > 0) {
      ledger.author = chance.below(4);
      ledger.send(...chance.some(100, () => waiting.splice(chance.below(waiting.length || 1), 1)).flat());
    }
    ledger.idle();
    const logs: { transactionHash: string }[] = ledger.rpc("eth_getLogs", { fromBlock: "0x0" });
    expect(logs.map((log) => log.transactionHash)).toEqual(sent.map(({ hash }) => hash));
    expect(ledger.keys.filter((key) => /^[pm]/.test(key))).toEqual([]);
    expect(ledger.nextDeadline).toBeUndefined();
  });

  it("a later transaction with the same nonce replaces a parked one", () => {
    const ledger = new LedgerDriver();
    const [old, replacement, first] = [1, 1, 0].map((nonce, at) =>
      ledger.alice.sign({ nonce, to: CAROL, value: 10 ** at }),
    );
    expect(ledger.send(old!, replacement!, replacement!)).toEqual(["parked", "parked", "known"]);
    expect(ledger.rpc("eth_getTransactionByHash", old!.hash)).toBeNull();
    expect(ledger.rpc("eth_getTransactionByHash", replacement!.hash)).toMatchObject({
      blockNumber: null,
      from: ledger.alice.address,
    });
    ledger.send(first!);
    expect(ledger.rpc("eth_getTransactionCount", ledger.alice.address, "pending")).toBe("0x2");
    ledger.idle();
    expect(ledger.balance(CAROL)).toBe(110n);
  });

  it("a parked transaction is dropped if its funds are gone when its turn comes", () => {
    const ledger = new LedgerDriver();
    ledger.send(...[1, 0].map((nonce) => ledger.alice.sign({ nonce, to: CAROL, value: FUNDS })));
    ledger.idle();
    expect([ledger.balance(CAROL), ledger.height, ledger.nextDeadline]).toEqual([FUNDS, 1, undefined]);
  });

  it("the member that has parked slow transactions pays for them, and other members go on", () => {
    const ledger = new LedgerDriver({}, { cluster: clusterOf(4, 1), config: { stepsPerSecond: 40_000 } });
    ledger.send(...[1, 2, 3].map((nonce) => ledger.alice.sign({ nonce, to: SLOWEST, gas: 50_000 })));
    ledger.author = 1;
    ledger.send(ledger.alice.sign({ nonce: 0, to: CAROL }));
    const nonces = [0, 1000, 2000].map((ms) => {
      ledger.idle(ms);
      expect(ledger.send(ledger.bob.sign({ to: CAROL }))).toEqual(["success"]);
      return Number(ledger.rpc("eth_getTransactionCount", ledger.alice.address));
    });
    expect(nonces).toEqual([2, 2, 3]);
  });

  it("parked transactions of medium size leave a part of the rate limit to the commands of their member", () => {
    const ledger = new LedgerDriver({}, { cluster: clusterOf(4, 1), config: { stepsPerSecond: 400_000 } });
    const [first, ...others] = Array.from({ length: 40 }, () => ledger.alice.sign({ to: SLOWEST, gas: 40_000 }));
    ledger.send(...others);
    ledger.time += 2000;
    ledger.send(first!);
    const replies = Array.from({ length: 40 }, () => {
      ledger.time += 10;
      return ledger.cli("SET a 1");
    });
    expect(Number(ledger.rpc("eth_getTransactionCount", ledger.alice.address))).toBeLessThan(40);
    expect(new Set(replies)).toEqual(new Set(["OK"]));
    ledger.passDeadlines(50_000);
    expect(Number(ledger.rpc("eth_getTransactionCount", ledger.alice.address))).toBe(40);
  });

  it.each([
    ["with the limit of its user", "USER.SET ann STEPS 20000", 1],
    ["not after its user was dropped", "USER.DROP ann", 1],
    ["if its user may send it", "USER.SET ann ON", 2],
  ])("a parked transaction runs %s", (_, change, nonce) => {
    const ledger = new LedgerDriver();
    for (const line of ["USER.RULES root on nopass +@all ~*", "USER.SET ann +@all -@admin"]) ledger.cli(line);
    const [first, slow] = [{ to: CAROL }, { to: SLOWEST, gas: 500_000 }].map((fields) => ledger.alice.sign(fields));
    ledger.user = "ann";
    expect(ledger.send(slow!)).toEqual(["parked"]);
    ledger.user = "root";
    ledger.commit([change.split(" "), ["ETH.SEND", first!.raw]]);
    ledger.idle();
    expect(Number(ledger.rpc("eth_getTransactionCount", ledger.alice.address))).toBe(nonce);
  });

  it.each(["USER.SET ann OFF", "USER.DROP ann"])(
    "a user cannot hold back a transaction by parking it first, with %s",
    (line) => {
      const ledger = new LedgerDriver();
      for (const line of ["USER.RULES root on nopass +@all ~*", "USER.SET ann +@all -@admin"]) ledger.cli(line);
      const [first, second] = [0, 1].map(() => ledger.alice.sign({ to: CAROL, value: 1 }));
      ledger.user = "ann";
      ledger.send(second!);
      ledger.user = "root";
      expect(ledger.send(second!)).toEqual(["known"]);
      ledger.cli(line);
      ledger.send(first!);
      ledger.idle();
      expect([ledger.balance(CAROL), ledger.keys.filter((key) => /^[pqm]/.test(key))]).toEqual([2n, []]);
    },
  );

  it("timers that have used their rate limit do not delay a parked transaction", () => {
    const ledger = new LedgerDriver({}, { cluster: clusterOf(4, 1), config: { stepsPerSecond: 40_000 } });
    ledger.run("TIMER.SET", "slow", "1", "EVAL", "while true do end", "0");
    ledger.idle(1);
    ledger.send(...[1, 0].map((nonce) => ledger.alice.sign({ nonce, to: CAROL, value: 1 })));
    ledger.idle();
    expect(ledger.balance(CAROL)).toBe(2n);
  });

  it("a member without steps cannot hold back a transaction by parking it", () => {
    const ledger = new LedgerDriver({}, { cluster: clusterOf(4, 1), config: { stepsPerSecond: 40_000 } });
    const [first, second] = [0, 1].map(() => ledger.alice.sign({ to: CAROL }));
    ledger.send(second!, ledger.bob.sign({ to: SLOWEST, gas: 100_000 }));
    ledger.author = 1;
    expect(ledger.send(first!)).toEqual(["success"]);
    expect(ledger.send(second!, second!)).toEqual(["success", "known"]);
  });

  it("a transaction that a member without steps has parked first runs if another member has sent it too", () => {
    const ledger = new LedgerDriver({}, { cluster: clusterOf(4, 1), config: { stepsPerSecond: 40_000 } });
    const [first, second] = [0, 1].map(() => ledger.alice.sign({ to: CAROL, value: 1 }));
    ledger.send(second!, ledger.bob.sign({ to: SLOWEST, gas: 100_000 }));
    ledger.author = 1;
    expect(ledger.send(second!, second!, first!)).toEqual(["known", "known", "success"]);
    ledger.idle();
    expect(ledger.balance(CAROL)).toBe(2n);
    expect(ledger.keys.filter((key) => /^[pqm]/.test(key))).toEqual([]);
  });

  it.runIf(atScale("all"))("an account parks for a minute in half of the free room of a member", () => {
    const ledger = new LedgerDriver();
    const data = `0x${"00".repeat(120_000)}`;
    const park = (nonce: number) => ledger.send(ledger.alice.sign({ nonce, to: CAROL, data, gas: 2 ** 24 }))[0];
    for (let nonce = 1; nonce <= 17; nonce++) expect(park(nonce)).toBe("parked");
    expect(park(18)).toContain("txpool is full");
    expect(ledger.send(new Wallet(9).sign({ nonce: 1, to: CAROL, data, gas: 2 ** 24 }))).toEqual(["parked"]);
    ledger.author = 1;
    expect(park(18)).toBe("parked");
    ledger.idle(60_000);
    expect(ledger.keys).toEqual([]);
  });
});

it.runIf(atScale("all"))("a user with many accounts leaves room for the parked transactions of other users", () => {
  const ledger = new LedgerDriver();
  for (const [at, name] of ["ann", "eve"].entries())
    ledger.cli(`USER.SET ${name} TOKENHASH ${String(at).repeat(64)} +@all`);
  const data = `0x${"00".repeat(120_000)}`;
  const park = (account: number) =>
    ledger.send(new Wallet(account).sign({ nonce: 1, to: CAROL, data, gas: 2 ** 24 }))[0];
  ledger.user = "eve";
  for (let account = 11; account <= 27; account++) expect(park(account)).toBe("parked");
  expect(park(28)).toContain("txpool is full");
  ledger.user = "ann";
  expect(park(28)).toBe("parked");
});

describe("ledger and keys", () => {
  it("reads in MULTI see the transaction before them", () => {
    const ledger = new LedgerDriver();
    const { raw } = ledger.alice.sign({ to: COUNTER, value: 5 });
    for (const line of ["MULTI", `ETH.SEND ${raw}`, `ETH.BALANCE ${COUNTER}`, `ETH.CALL ${COUNTER} 0x`])
      ledger.cli(line);
    expect((replyValue(ledger.connection(["EXEC"])) as unknown[]).slice(1)).toEqual([5, word(2)]);
  });

  it("a command that is undone leaves no transaction and no block", () => {
    const ledger = new LedgerDriver({}, { config: { stepsPerCommand: 20_000 } });
    const script = "redis.call('ETH.SEND', ARGV[1]) while true do end";
    expect(ledger.run("EVAL", script, "0", ledger.alice.sign({ to: CAROL, value: 5 }).raw).kind).toBe("error");
    expect(ledger.keys).toEqual([]);
  });

  it("a stream gets the matching events, and shows a gap for those that it could not take", () => {
    const ledger = new LedgerDriver();
    const plain = new LedgerDriver();
    ledger.cli(`ETH.FOLLOW ${COUNTER} ${word(7)} events`);
    for (const [line, topic] of [
      ["GET a", 7],
      ["SET events text", 7],
      ["DEL events", 8],
      ["GET a", 7],
    ] as const) {
      ledger.cli(line);
      const sent = ledger.alice.sign({ to: COUNTER, data: word(topic) });
      for (const each of [ledger, plain]) each.send(sent);
    }
    const entries = replyValue(ledger.run("XRANGE", "events", "-", "+")) as [string, unknown[]][];
    expect(entries.map(([, fields]) => fields)).toEqual([
      [
        "sequence",
        3,
        "block",
        4,
        "index",
        0,
        "transaction",
        expect.any(String),
        "address",
        COUNTER,
        "topics",
        word(7),
        "data",
        word(4),
      ],
    ]);
    expect(ledger.rpc("eth_getBlockByNumber", "latest")).toEqual(plain.rpc("eth_getBlockByNumber", "latest"));
  });
});

it("further copies of events use the rate limit of the timers, and the first copy needs none", () => {
  const ledger = new LedgerDriver({}, { cluster: clusterOf(4, 1), config: { stepsPerSecond: 20_000 } });
  for (let at = 0; at < 16; at++) ledger.run("ETH.FOLLOW", LOGGER, "*", `s${at}`);
  const lengths = [0, 0, 10_000].map((ms) => {
    ledger.time += ms;
    expect(ledger.send(ledger.alice.sign({ to: LOGGER, data: word(10) }))).toEqual(["success"]);
    return ["s0", "s15"].map((stream) => replyValue(ledger.run("XLEN", stream))).join();
  });
  expect(lengths).toEqual(["10,10", "20,10", "30,20"]);
});

it.runIf(atScale("all"))("a query can return the logs of the fullest block", () => {
  // A fifth of the default limits.
  const config = { stepsPerCommit: 200_000, stepsPerQuery: 1_000_000 };
  const ledger = new LedgerDriver({}, { config });
  const logs = (count: number) => ledger.alice.sign({ to: LOGGER, data: word(count), gas: 2 ** 24 });
  const statuses = ledger.send(...Array.from({ length: 20 }, () => logs(5000)));
  expect(statuses.at(-1)).toContain("POSTPONED");
  expect(ledger.rpc("eth_getLogs", {}).length).toBeGreaterThan(4999);
});

it("eth_getLogs asks for a smaller range before it has read too many bytes", () => {
  const ledger = new LedgerDriver({}, { config: { readBytesPerCommit: 200_000 } });
  const data = `0x${"00".repeat(30_000)}`;
  while (ledger.height < 8) ledger.send(ledger.alice.sign({ to: CAROL, data, gas: 2 ** 24 }));
  expect(() => ledger.rpc("eth_getLogs", { fromBlock: 1 })).toThrow("ETHLIMIT");
  expect(ledger.rpc("eth_getLogs", { fromBlock: 6 })).toEqual([]);
});

it("eth_getLogs equals a filter over all receipts", () => {
  const ledger = new LedgerDriver();
  const chance = new Chance(`${SEED}`);
  const topic = () => word(chance.below(3));
  while (ledger.height < 12)
    ledger.send(
      ...chance.some(3, () => ledger.alice.sign({ to: chance.pick([COUNTER, COUNTER, CAROL]), data: topic() })),
    );
  type Log = { address: string; topics: string[]; blockNumber: string };
  const all = Array.from({ length: 13 }, (_, number): { logs: Log[] }[] => ledger.rpc("eth_getBlockReceipts", number))
    .flat()
    .flatMap(({ logs }) => logs);
  for (let round = 0; round < 100; round++) {
    const address = chance.some(2, () => chance.pick([COUNTER, CAROL]));
    const wanted = chance.some(2, topic);
    const fromBlock = chance.below(13);
    const toBlock = fromBlock + chance.below(8);
    const expected = all
      .filter(
        (log) =>
          (address.length === 0 || address.includes(COUNTER)) &&
          (wanted.length === 0 || wanted.includes(log.topics[0] as never)),
      )
      .filter((log) => Number(log.blockNumber) >= fromBlock && Number(log.blockNumber) <= toBlock);
    expect(ledger.rpc("eth_getLogs", { address, topics: [wanted], fromBlock, toBlock })).toEqual(expected);
  }
});

it("no parameters make a query fail with a defect", () => {
  const ledger = new LedgerDriver();
  const chance = new Chance(`${SEED}`);
  const { hash, raw } = ledger.alice.sign({ to: COUNTER });
  ledger.send({ raw });
  const atoms = [
    null,
    true,
    -1,
    0,
    1.5,
    1e300,
    "",
    "0x",
    "0x1",
    "0x9",
    "pending",
    "earliest",
    "callTracer",
    COUNTER,
    hash,
    word(2n ** 256n - 1n),
    "é",
  ];
  const names =
    "to from data gas value gasPrice accessList authorizationList address topics blockHash blockNumber fromBlock toBlock calls blockStateCalls stateOverrides blockOverrides number time tracer tracerConfig limit nonce code stateDiff"
      .concat(` ${COUNTER}`)
      .split(" ");
  const value = (depth: number): unknown => {
    if (depth === 0 || chance.once(2)) return chance.pick(atoms);
    return chance.once(3)
      ? chance.some(2, () => value(depth - 1))
      : Object.fromEntries(chance.some(3, () => [chance.pick(names), value(depth - 1)]));
  };
  const methods =
    `call estimateGas feeHistory getBalance getCode getStorageAt getTransactionCount getBlockByNumber getBlockReceipts
    getTransactionByBlockNumberAndIndex getTransactionByHash getTransactionReceipt getLogs constructor createAccessList simulateV1
    debug_traceCall debug_traceTransaction debug_traceBlockByNumber trace_block txpool_contentFrom quorate_getState`
      .split(/\s+/)
      .map((name) => (name.includes("_") ? name : `eth_${name}`));
  for (let round = 0; round < scaled({ small: 3000, all: 3000, long: 300_000 }); round++) {
    const words = ["ETH.QUERY", chance.pick(methods), JSON.stringify(chance.some(3, () => value(3)))];
    const reply = ledger.query(words);
    if ("kind" in reply && reply.kind === "error") expect(reply.id, words.join(" ")).toMatch(/ ledger\./);
  }
});

it("the native library and JavaScript recover the same keys, and refuse the same signatures", () => {
  const chance = new Chance(`${SEED}`);
  const order = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
  const generatorX = 0x79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798n;
  const scalar = (): bigint => chance.pick([1n, order - 1n, generatorX, (chance.word() % (order - 1n)) + 1n]);
  const bytes = (...values: bigint[]) => Buffer.from(values.map((each) => word(each).slice(2)).join(""), "hex");
  const native = nativeRecover() ?? recoverKey;
  // The first signature gives the point at infinity.
  const cases = [[1n, generatorX, 1n, 0n]];
  while (cases.length < scaled({ small: 60, all: 60, long: 20_000 }))
    cases.push([chance.pick([0n, order, order + 1n, chance.word()]), scalar(), scalar(), BigInt(chance.below(2))]);
  const results = cases.map(([hash, r, s, parity]) => {
    const [own, other] = [recoverKey, native].map((recover) =>
      recover(bytes(hash!), bytes(r!, s!), Number(parity))?.join(),
    );
    expect(own).toBe(other);
    return own;
  });
  expect([results[0], results.some(Boolean)]).toEqual([undefined, true]);
});

it("the counts are equal whether JavaScript, the native library or another thread recovers a key", () => {
  const alice = new Wallet(1);
  // No point of the curve has 5 as its x, so the precompile finds no key.
  const data = `0x${[1, 27, 5, 1].map((each) => word(each).slice(2)).join("")}` as const;
  const commands = [{ to: COUNTER }, { to: `0x${"1".padStart(40, "0")}`, data } as const].map((call) => [
    "ETH.SEND",
    alice.sign(call).raw,
  ]);
  const digestWith = (recover: RecoverKey): string => {
    const driver = new Driver({ modules: [createLedgerModule(readSettings(ledgerOf([alice])), recover)] });
    driver.commit(commands);
    return driver.machine.digest;
  };
  const keys: ReturnType<RecoverKey>[] = [];
  const digest = digestWith((...given) => keys[keys.push(recoverKey(...given)) - 1]);
  expect(keys.map(Boolean)).toEqual([true, true, false]);
  expect([digestWith(nativeRecover() ?? recoverKey), digestWith(() => keys.shift())]).toEqual([digest, digest]);
});

it("a transaction counts the memory of each contract that it runs, even if a cache has the code", () => {
  const alice = new Wallet(1);
  const count = 64;
  const addressOf = (number: number): string => `0x${(0x1000 + number).toString(16).padStart(40, "0")}`;
  const large = { code: `0x${"00".repeat(24_576)}` };
  const allocations = Object.fromEntries(Array.from({ length: count }, (_, at) => [addressOf(1 + at), large]));
  // Calls the contracts from the number in the first word of its input down to 1.
  allocations[addressOf(0)] = { code: "0x5f355b5f5f5f5f5f85611000015af150600190038060025700" };
  const modules = [createLedgerModule(readSettings({ chainId: CHAIN_ID, allocations }))];
  // The tables of these contracts can take more than this.
  const driver = new Driver({ modules, config: { allocatedBytesPerCommand: count * 8 * 24_576 } });
  const send = (calls: number) =>
    printReply(driver.run("ETH.SEND", alice.sign({ to: addressOf(0), data: word(calls), gas: 1e6 }).raw));
  expect(send(count / 4)).toContain("success");
  expect(send(count)).toContain("allocates more than");
});

it("invalid settings name the field", () => {
  expect(() => readSettings({ chainId: 1, allocations: { [CAROL]: { balance: 5 } } })).toThrow(/invalid/);
  expect(() => readSettings({ chainId: 1, minGasPrice: "five" })).toThrow(
    expect.objectContaining({ message: expect.stringContaining("ledger.minGasPrice") }),
  );
});

it("a cluster without a ledger says how to get one", () => {
  expect(new Driver({ modules: [absentLedger] }).cli(`ETH.BALANCE ${CAROL}`)).toContain("--ledger");
});
