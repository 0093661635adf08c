// The selection and the contract together, in one machine.
import { STEP_RATE_MAX, STEP_RATE_MIN } from "@quorate/core";
import { type AbiValue, encodeCall, fromBigInt, type Hex, TRANSACTION_GAS_MAX, toHex } from "@quorate/evm";
import { fastDigester, MemoryStore, printReply, type Reply, restoreAsNew } from "@quorate/machine";
import { clusterOf, encoded } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { readSettings } from "../../../src/genesis.ts";
import { VALIDATORS } from "../../../src/module/stake/index.ts";
import { word } from "../../wallet.ts";
import { LONGEST_LOCK, PERIOD, StakeDriver, UNBONDING } from "./driver.ts";
import { attesterOf, type Party, partyOf, REGISTER, stakeLedger } from "./genesis.ts";

const BURNED = "0x000000000000000000000000000000000000dead";
const FALSE_HASH = word(0xbad);

const bond = (driver: StakeDriver, name: string, amount: number, lock = 0) =>
  driver.call(driver.party(name).wallet, "bond(uint32)", [lock], amount);
const unbond = (driver: StakeDriver, { wallet }: Party, amount: number, from = wallet) =>
  driver.call(from, "unbond(address,uint128)", [wallet.address, amount]);
const stakeOf = (driver: StakeDriver, name: string) =>
  driver.machine.membership.members.find((each) => each.name === name)?.stake;

describe("the selection", () => {
  it.each([false, true])("declares its steps, so that no counter decides (lottery: %s)", (lottery) => {
    const driver = new StakeDriver({ stake: { isLottery: lottery } });
    expect(bond(driver, "r6", 5000)).toBe("ok");
    driver.select();
    expect(driver.members).toContain("r6");
    expect(driver.machine.counterDecidedAt).toBe(0);
  });

  it("seats the heaviest candidates, and keeps the others as observers with their numbers", () => {
    const driver = new StakeDriver();
    expect([driver.members, driver.observers]).toEqual([
      ["r1", "r2", "r3", "r4"],
      ["r5", "r6"],
    ]);
    // 500 with the longest lock weigh 1,000.
    expect(
      driver.call(driver.party("r6").wallet, "lock(address,uint32)", [driver.party("r6").wallet.address, LONGEST_LOCK]),
    ).toBe("ok");
    driver.select();
    expect([driver.members, driver.observers]).toEqual([
      ["r1", "r2", "r3", "r6"],
      ["r4", "r5"],
    ]);
    const { epoch, fault, members, spares } = driver.machine.membership;
    expect({ epoch, fault, spares }).toEqual({ epoch: 1, fault: { crash: 0, byzantine: 333_333 }, spares: [3, 4] });
    expect(members.at(-1)).toMatchObject({ number: 5, stake: 270_271, directory: "5".padStart(32, "d") });
    driver.select();
    expect(driver.machine.membership.epoch).toBe(1);
  });

  it("makes transactions that can be traced like all others", () => {
    const driver = new StakeDriver();
    bond(driver, "r6", 900);
    driver.select();
    for (let block = Number(driver.rpc("eth_blockNumber")); block > 0; block--)
      for (const hash of driver.rpc("eth_getBlockByNumber", block).transactions)
        expect(driver.rpc("trace_transaction", hash)[0].action.to).toBe(VALIDATORS);
  });

  it("reads the weights before the roll call reveals the seed", () => {
    const driver = new StakeDriver({ stake: { isLottery: true } });
    // The first roll call reveals nothing.
    driver.select();
    driver.openRollCall();
    bond(driver, "r6", 1_000_000);
    driver.settle();
    expect(stakeOf(driver, "r6") ?? 0).toBeLessThanOrEqual(250_000);
    const seen = new Set<string>();
    for (let round = 0; round < 6; round++) {
      driver.select();
      seen.add(driver.members.join());
      expect(stakeOf(driver, "r6")).toBeGreaterThan(990_000);
    }
    expect(seen.size).toBeGreaterThan(2);
  });

  it("drops a member that does not answer, and a candidate that dies after its answer", () => {
    const driver = new StakeDriver();
    driver.down.add("r1");
    driver.openRollCall();
    driver.settle();
    driver.down.add("r5");
    driver.select();
    expect(driver.members).toEqual(["r2", "r3", "r4", "r6"]);
  });

  it("keeps the members while fewer than four candidates answer", () => {
    const driver = new StakeDriver({ amounts: [1000, 900, 800, 700] });
    driver.down.add("r4");
    driver.select();
    expect(driver.machine.membership.epoch).toBe(0);
  });

  it("repeats the roll call if a third of the members is silent", () => {
    const driver = new StakeDriver();
    for (const name of ["r1", "r2"]) driver.down.add(name);
    driver.openRollCall();
    driver.settle();
    driver.tick();
    expect(driver.term.stage).toBe("roll-call");
    driver.down.clear();
    driver.select();
    expect(driver.members).toEqual(["r1", "r2", "r3", "r4"]);
  });

  it("refuses forged, repeated and old answers, and a false secret", () => {
    const driver = new StakeDriver();
    const run = (words: readonly string[]) => printReply(driver.run(...words));
    driver.openRollCall();
    const [old, other] = driver.duties() as [string[], string[]];
    expect(run(old.with(6, other[6]!))).toContain("NOPERM");
    expect([run(old), run(old)]).toEqual(["OK", expect.stringContaining("does not wait")]);
    driver.select();
    driver.openRollCall();
    expect(run(old)).toContain("does not wait");
    expect(run(driver.duties()[0]!.with(4, FALSE_HASH))).toContain("does not match the commitment");
  });

  it("ends the epoch only when more than two thirds have attested the next committee", () => {
    const driver = new StakeDriver();
    driver.openRollCall();
    while (driver.term.stage !== "handover") driver.commit(driver.duties());
    const [first, second, third] = driver.duties() as [string[], string[], string[]];
    expect(printReply(driver.run(...first.with(2, second[2]!)))).toContain("NOPERM");
    driver.commit([first, first, second]);
    expect(driver.machine.membership.epoch).toBe(0);
    driver.commit([third]);
    expect(driver.machine.membership.epoch).toBe(1);
  });

  it("is the only way to change the members, besides new keys and a new address", () => {
    const driver = new StakeDriver();
    for (const line of [
      "MEMBER.REMOVE r1 FORCE",
      `MEMBER.INVITE x ${"ab".repeat(32)} OBSERVER`,
      "MEMBER.FAULTS 1 0 FORCE",
    ])
      expect(driver.cli(line)).toContain("stake selects the members");
    for (const name of ["r2", "r5"]) expect(driver.enter(driver.party(name))).toBe("ok");
    driver.settle();
    const { epoch, members, observers } = driver.machine.membership;
    expect([epoch, toHex(members[1]!.publicKey), members[1]!.address]).toEqual([
      1,
      driver.party("r2").key,
      "host:9001",
    ]);
    expect(
      observers.filter(({ name }) => name === "r5").map(({ number, removedAt }) => [number, removedAt > 0]),
    ).toEqual([
      [6, false],
      [4, true],
    ]);
    const move = () => driver.call(driver.party("r2").wallet, "setPeerAddress(string)", ["[::1]:9002"]);
    expect([move(), move(), move()]).toEqual(["ok", "ok", "TooManyChanges"]);
    driver.settle();
    expect(driver.machine.membership.members[1]!.address).toBe("[::1]:9002");
  });

  it("replaces 100 seats by 100 others, and a heavier candidate displaces the lightest of 200", () => {
    const amounts = Array.from({ length: 200 }, (_, at) => 2000 - at);
    const driver = new StakeDriver({ amounts, parties: 201, stake: { seats: 100 } });
    const newcomer = driver.party("r201");
    expect([driver.enter(newcomer, 1801), driver.enter(newcomer, 1802, { commission: 1 })]).toEqual([
      "StakeTooLow",
      "ok",
    ]);
    expect(driver.observers).not.toContain("r200");
    driver.select();
    const before = driver.members;
    for (const name of driver.observers) {
      // The author has a hundredth of the steps.
      driver.time += 500;
      bond(driver, name, 5000);
    }
    driver.transact(driver.owner, { to: BURNED, price: 1_000_000 });
    driver.select();
    expect([driver.members.length, driver.observers]).toEqual([100, before]);
    expect(Number(driver.rpc("eth_getHeaderByNumber", "latest").gasUsed)).toBeLessThan(TRANSACTION_GAS_MAX / 2);
    expect(driver.report.candidates).toHaveLength(200);
  });

  it("continues in a restored cluster, whose members are other ones and whose terms begin again", () => {
    const before = new StakeDriver();
    before.select();
    const old = before.certify("latest");
    const store = new MemoryStore();
    restoreAsNew(store, fastDigester, before.snapshot().pieces);
    // As after `quorate recover`: one member in crash mode.
    const driver = new StakeDriver({ store, cluster: { ...clusterOf(1), id: "c2" }, time: before.time });
    expect([driver.members, driver.observers.length, driver.term.committee.term]).toEqual([["r1"], 5, 0]);
    expect(driver.rpc("quorate_getHandovers", 0)).toEqual([]);
    expect(driver.slash(before.forge([driver.party("r2").attester], 1_000_000), old)).toBe("NotLiable");
    for (let round = 0; round < 2; round++) driver.select();
    expect([driver.members, driver.machine.membership.fault.byzantine]).toEqual([["r1", "r2", "r3", "r4"], 333_333]);
  });
});

describe("a hostile candidate", () => {
  it("gets no seat by registering the name and the key of a member that has no candidate", () => {
    const driver = new StakeDriver({ amounts: [1000, 900, 800] });
    const member = driver.party("r4");
    const thief = driver.party("r8");
    const register = ({ attester, wallet }: Party) => {
      const possession = attester.provePossession(driver.term, wallet.address, member.key);
      return driver.call(wallet, REGISTER, ["r4", [member.key, attester.address, "host:1"], possession, 0, 0], 100);
    };
    expect([register(thief), driver.enter(thief)]).toEqual(["ok", "ok"]);
    driver.settle();
    expect(toHex(driver.machine.membership.members[3]!.publicKey)).toBe(member.key);
    expect(driver.term.committee.attesters[3]).toBe(member.attester.address);
  });

  it("cannot put off the selection by leaving and returning with new keys", () => {
    const driver = new StakeDriver({ amounts: [1000, 900, 800, 100, 600] });
    const attacker = driver.party("r4");
    driver.openRollCall();
    for (let round = 0; round < 8; round++) {
      unbond(driver, attacker, 1);
      driver.enter(attacker, 1);
      driver.commit(driver.duties());
    }
    expect(driver.members).toEqual(["r1", "r2", "r3", "r5"]);
  });

  const LOTTERY = { amounts: new Array(8).fill(1000), stake: { isLottery: true } };

  it("cannot know the first draw in advance", () => {
    const driver = new StakeDriver(LOTTERY);
    driver.openRollCall();
    driver.commit(driver.duties());
    // No member has committed to a secret before.
    expect(driver.term.stage).toBe("roll-call");
    driver.commit(driver.duties());
    expect(driver.term.stage).toBe("confirming");
  });

  it("cannot change a draw by staying away when it is not drawn", () => {
    const all = new StakeDriver(LOTTERY);
    const some = new StakeDriver(LOTTERY);
    for (const driver of [all, some]) driver.select();
    const before = all.members;
    all.select();
    const absent = all.observers.filter((name) => !before.includes(name));
    expect(absent.length).toBeGreaterThan(0);
    for (const name of absent) some.down.add(name);
    some.select();
    expect(some.term.committee).toEqual(all.term.committee);
  });
});

describe("users", () => {
  const KEY = "ab".repeat(32);

  it("keep a cluster in crash mode until it would be in signed-command mode", () => {
    const driver = new StakeDriver({ cluster: clusterOf(4) });
    const isByzantine = (line: string): boolean => {
      expect(driver.cli(line)).not.toContain("error");
      for (let round = 0; round < 2; round++) driver.select();
      return driver.machine.membership.fault.byzantine > 0;
    };
    expect(isByzantine(`USER.SET app ON +@all TOKENHASH ${KEY}`)).toBe(false);
    expect(driver.report.awaitsUsers).toBe(true);
    expect(isByzantine(`USER.SET admin KEY ${KEY} +@all`)).toBe(false);
    expect(isByzantine("USER.SET app MEMBER r1")).toBe(true);
    expect(printReply(driver.query(["USER.SIGNED"]) as Reply)).toBe("(integer) 1");
  });

  it("stay bound to a candidate that gets a seat, loses it, or replaces its replica", () => {
    const driver = new StakeDriver({ cluster: clusterOf(4) });
    for (const line of [`USER.SET admin KEY ${KEY} +@all`, "USER.SET default OFF"]) driver.cli(line);
    expect(driver.cli("USER.SET app ON +@all MEMBER r1 MEMBER r4 MEMBER r5")).not.toContain("error");
    driver.sender = "app";
    const writers = () =>
      driver.machine.membership.members.flatMap(({ name, number }) => {
        const reply = driver.as("app", number, () => driver.cli("SET a 1"));
        return reply === "OK" ? name : [];
      });
    const seat = (name: string, amount: number) => {
      bond(driver, name, amount);
      driver.select();
      return writers().sort();
    };
    driver.select();
    expect(seat("r6", 300)).toEqual(["r1"]);
    expect(driver.enter(driver.party("r5"))).toBe("ok");
    expect(seat("r4", 2000)).toEqual(["r1", "r4"]);
    expect(seat("r5", 2000)).toEqual(["r1", "r4", "r5"]);
  });

  it("are not needed for the two commands that replicas sign, but for all others", () => {
    const driver = new StakeDriver({ cluster: clusterOf(4) });
    for (const line of [`USER.SET admin KEY ${KEY} +@all`, "USER.SET default OFF"]) driver.cli(line);
    for (let round = 0; round < 2; round++) driver.select();
    driver.openRollCall();
    const [answer, other] = driver.duties() as [string[], string[]];
    const run = (words: readonly string[], fields = {}) => printReply(driver.apply([encoded(words, fields)])[0]!);
    const { raw } = driver.owner.sign({ to: BURNED });
    for (const words of [
      ["ETH.SEND", raw],
      ["ETH.FOLLOW", BURNED, "*", "key"],
      ["EVAL", "return 1", "0"],
    ])
      expect(run(words)).toContain("needs a user");
    expect(run(answer, { user: "admin" })).toContain("no valid signature");
    expect(run(answer, { session: { id: "s", sequence: 1, acknowledgedUpTo: 0 } })).toContain("(error)");
    expect(run(answer.with(6, other[6]!))).toContain("NOPERM");
    expect([run(answer), run(answer)]).toEqual(["OK", expect.stringContaining("does not wait")]);
  });
});

describe("the contract", () => {
  it("refuses invalid registrations with named errors", () => {
    const driver = new StakeDriver({ stake: { requiresApproval: true } });
    const { attester, key, wallet } = driver.party("r7");
    const prove = (signer = attester, account = wallet.address, signed = key) =>
      signer.provePossession(driver.term, account, signed);
    const register = ({
      name = "r7",
      keys = [key, attester.address] as Hex[],
      address = "host:1",
      proof = prove(),
      amount = 100,
      lock = 0,
    }) => driver.call(wallet, REGISTER, [name, [...keys, address], proof, lock, 0], amount);
    expect(register({})).toBe("NotApproved");
    driver.call(driver.owner, "approve(address,bool)", [wallet.address, true]);
    const taken = driver.party("r1");
    const results = {
      InvalidPossession: [
        register({ proof: "0x" }),
        register({ proof: prove(attesterOf(77)) }),
        register({ proof: prove(attester, BURNED) }),
      ],
      InvalidKey: [register({ keys: [word(0), attester.address], proof: prove(attester, wallet.address, word(0)) })],
      KeyUsed: [register({ keys: [taken.key, attester.address], proof: prove(attester, wallet.address, taken.key) })],
      InvalidName: ["", "a b", "é", "x".repeat(64)].map((name) => register({ name })),
      InvalidAddress: ["", "host", ":1", "host:0", "host:65536", "host:100001", "a b:1", "[]:1", "[g]:1", "[:1"].map(
        (address) => register({ address }),
      ),
      NameTaken: [register({ name: "r1" })],
      StakeTooLow: [register({ amount: 0 }), register({ amount: 99 })],
      LockOutOfBounds: [register({ lock: LONGEST_LOCK + 1 })],
      ok: [register({})],
      AlreadyCandidate: [register({})],
      ZeroAmount: [
        bond(driver, "r7", 0),
        unbond(driver, taken, 0),
        driver.call(wallet, "claim(address)", [wallet.address]),
      ],
      NotCandidate: [bond(driver, "r8", 5)],
      NotSystem: [driver.call(driver.owner, "seat(bytes32,(address,uint32)[],uint48)", [word(1), [], 0])],
    };
    for (const [name, list] of Object.entries(results)) expect(list).toEqual(list.map(() => name));
    expect(driver.observers).toEqual(["r5", "r6", "r7"]);
    driver.call(driver.owner, "approve(address,bool)", [wallet.address, false]);
    expect(driver.observers).toEqual(["r5", "r6"]);
  });

  it("releases tokens after their lock, and only the unbonding time after no committee rests on them", () => {
    const driver = new StakeDriver();
    const member = driver.party("r1");
    const observer = driver.party("r6");
    const withdraw = ({ wallet }: Party) => driver.call(wallet, "withdraw(uint256)", [0]);
    bond(driver, "r6", 1, 3 * UNBONDING);
    expect(bond(driver, "r6", 1, 0)).toBe("LockOutOfBounds");
    // The weights of this selection include the tokens.
    driver.openRollCall();
    for (const party of [member, observer]) unbond(driver, party, 100);
    const unbondedAt = driver.time;
    driver.select();
    driver.select();
    const freeAt = driver.time;
    expect(freeAt).toBeGreaterThanOrEqual(unbondedAt + 1000 * PERIOD);
    const at = (time: number, party: Party) => {
      driver.time = time;
      return withdraw(party);
    };
    expect([
      at(freeAt + 1000 * UNBONDING - 1000, member),
      at(freeAt + 1000 * UNBONDING, member),
      withdraw(member),
    ]).toEqual(["StillLocked", "ok", "NoWithdrawal"]);
    expect([at(unbondedAt + 3000 * UNBONDING - 1000, observer), at(unbondedAt + 3000 * UNBONDING, observer)]).toEqual([
      "StillLocked",
      "ok",
    ]);
  });

  it("shares fees by stake, and in a pool by weight after the commission", () => {
    const driver = new StakeDriver({ amounts: [1000, 1000, 1000, 100] });
    const pool = driver.party("r7");
    const holder = driver.party("r8").wallet;
    driver.enter(pool, 250, { commission: 2000 });
    driver.call(holder, "delegate(address,uint32)", [pool.wallet.address, LONGEST_LOCK], 375);
    driver.select();
    driver.transact(driver.owner, { to: BURNED, price: 1000 });
    driver.select();
    const share = (21_000n * 1000n) / 4n;
    expect(driver.position(pool.wallet.address, pool.wallet.address).fees).toBe((share * 40n) / 100n);
    const before = driver.balance(holder.address);
    expect(driver.call(holder, "claim(address)", [pool.wallet.address])).toBe("ok");
    expect(driver.balance(holder.address) - before).toBe((share * 60n) / 100n);
  });

  it("lets only the owner set the price and the allow-lists, within bounds, from the next block on", () => {
    const driver = new StakeDriver();
    const { owner } = driver;
    const { wallet } = driver.party("r8");
    const set = (signature: string, ...values: AbiValue[]) => driver.call(owner, signature, values);
    expect(driver.call(wallet, "setSeats(uint8)", [5])).toBe("NotOwner");
    expect([set("setSeats(uint8)", 3), set("setSeats(uint8)", 101)]).toEqual(["SeatsOutOfBounds", "SeatsOutOfBounds"]);
    expect([set("setPeriod(uint32)", 0), set("setPeriod(uint32)", UNBONDING)]).toEqual([
      "PeriodOutOfBounds",
      "PeriodOutOfBounds",
    ]);
    expect(set("setMinGasPrice(uint64)", 10n ** 14n)).toBe("GasPriceOutOfBounds");
    expect(set("restrict(uint8,bool)", 0, true)).toBe("LocksOutSender");
    expect([
      set("allow(uint8,address[],bool)", 0, [owner.address], true),
      set("restrict(uint8,bool)", 0, true),
    ]).toEqual(["ok", "ok"]);
    expect(() => driver.transact(wallet, { to: BURNED })).toThrow("not authorized to send");
    set("restrict(uint8,bool)", 1, true);
    expect(() => driver.transact(owner, { data: "0x00" })).toThrow("not authorized to deploy");
    const nonce = Number(driver.rpc("eth_getTransactionCount", owner.address));
    const raise = { to: VALIDATORS, data: toHex(encodeCall("setMinGasPrice(uint64)", [7])) };
    const replies = driver.commit(
      [raise, { to: BURNED }].map((fields, at) => ["ETH.SEND", owner.sign({ ...fields, nonce: nonce + at }).raw]),
    );
    expect(replies.map(({ kind }) => kind)).toEqual(["array", "array"]);
    expect(() => driver.transact(owner, { to: BURNED })).toThrow("underpriced");
    expect(driver.rpc("eth_gasPrice")).toBe("0x7");
  });

  it("lets only the owner set the step rate, within the bounds of the genesis", () => {
    const driver = new StakeDriver();
    const set = (steps: number, wallet = driver.owner) => driver.call(wallet, "setStepRate(uint256)", [steps]);
    const rate = () => Number(driver.cli("SETTING.GET step-rate").replace("(integer) ", ""));
    expect(set(4_000_000, driver.party("r8").wallet)).toBe("NotOwner");
    expect(driver.cli("SETTING.SET step-rate 4000000")).toContain("only the owner");
    for (const steps of [0, STEP_RATE_MIN - 1, STEP_RATE_MAX + 1]) expect(set(steps)).toBe("StepRateOutOfBounds");
    expect(rate()).toBe(2_000_000);
    for (const steps of [STEP_RATE_MIN, STEP_RATE_MAX]) expect([set(steps), rate()]).toEqual(["ok", steps]);
    // A call that is only simulated changes nothing.
    const data = toHex(encodeCall("setStepRate(uint256)", [STEP_RATE_MIN]));
    driver.rpc("eth_call", { from: driver.owner.address, to: VALIDATORS, data }, "latest");
    expect(rate()).toBe(STEP_RATE_MAX);
  });

  it("raises the feature level of the owner when all members support it", () => {
    const driver = new StakeDriver({ levelMax: 2 });
    driver.call(driver.owner, "setLevel(uint16)", [2]);
    for (const { number, publicKey } of driver.machine.membership.members) {
      driver.select();
      expect(driver.machine.level).toBe(1);
      driver.author = number;
      driver.run("LEVEL.SUPPORT", "2", "0".repeat(16), toHex(publicKey).slice(2).repeat(2));
    }
    driver.select();
    const { machine } = driver;
    expect(machine.level).toBe(2);
    // A member that restarts must keep the rules of the members that run.
    const { epoch } = machine.membership;
    expect([epoch, epoch + 1].map((each) => machine.levelOfEpoch(each))).toEqual([1, 2]);
  });
});

it.each([
  [{ periodSeconds: 1_000_000 }, "at most half of unbondingSeconds"],
  [{ minStake: "5000" }, "at least minStake"],
  [{ seats: 3 }, "ledger.stake.seats"],
  [{ owner: `0x${"0".repeat(40)}` }, "zero address"],
  [{ attesters: undefined }, "quorate init"],
])("a genesis with the stake %j is refused", (stake, words) => {
  const party = partyOf(0, "r1", fromBigInt(1n));
  expect(() => readSettings(stakeLedger({ members: [party], candidates: [[party, 1000]], funded: [], stake }))).toThrow(
    words,
  );
});

it("a ledger with stake cannot begin at a later block, below which no false header could be slashed", () => {
  expect(() => new StakeDriver({ settings: { firstBlock: 1000 } })).toThrow("begins at block 0");
});
