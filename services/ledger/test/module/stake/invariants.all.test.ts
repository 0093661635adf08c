// Random calls of the contract, with selections and slashes between them. A model counts the tokens of each holder.
import { type Address, hashSignature } from "@quorate/evm";
import { createRng, type Rng } from "@quorate/sim";
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { VALIDATORS } from "../../../src/module/stake/index.ts";
import { FUNDS } from "../../wallet.ts";
import { LONGEST_LOCK, PERIOD, StakeDriver, UNBONDING } from "./driver.ts";
import type { Party } from "./genesis.ts";

const RUNS = scaled({ small: 1, all: 1, long: 100 });
const CALLS = 120;
const AMOUNTS = [1000, 900, 800, 700, 600];
const BURNED = "0x000000000000000000000000000000000000dead";

interface Withdrawal {
  readonly candidate: Party;
  amount: bigint;
  readonly revision: bigint;
  /** The earliest time, in Unix seconds, at which the rules allow this withdrawal. */
  readonly notBefore: number;
}

class Model {
  readonly driver = new StakeDriver({ amounts: AMOUNTS, parties: 7, stake: { minStake: "500" } });
  readonly outcomes = new Set<string>();
  readonly #rng: Rng;
  readonly #positions = new Map<string, { amount: bigint; lock: number }>();
  readonly #withdrawals = new Map<Party, Withdrawal[]>(this.driver.parties.map((party) => [party, []]));
  /**
   * The history of the bonded amounts. The staking contract numbers its changes as revisions. For each revision, this has the
   * tokens that each holder had bonded with each candidate.
   */
  readonly #revisions = new Map<bigint, ReadonlyMap<object, bigint>>();
  /** For each holder's stake with a slashed candidate, the part of the penalty that has not been taken from it yet. */
  readonly #debts = new Map<object, bigint>();
  readonly #offences = new Map<Party, bigint>();
  /** The times, in Unix seconds, at which each candidate got new keys. */
  readonly #keyTimes = new Map<Party, number[]>(this.driver.parties.map((party) => [party, []]));

  constructor(rng: Rng) {
    this.#rng = rng;
    for (const [at, amount] of AMOUNTS.entries())
      this.#position(this.driver.parties[at]!, this.driver.parties[at]!).amount = BigInt(amount);
    this.#noteRevision();
  }

  #noteRevision(): void {
    const amounts = [...this.#positions.values()].map((position) => [position, position.amount] as const);
    this.#revisions.set(this.driver.view("revision()", "uint48"), new Map(amounts));
  }

  #position(candidate: Party, holder: Party) {
    const key = `${candidate.name} ${holder.name}`;
    if (!this.#positions.has(key)) this.#positions.set(key, { amount: 0n, lock: 0 });
    return this.#positions.get(key)!;
  }

  act(): void {
    const rng = this.#rng;
    const { driver } = this;
    const holder = rng.pick(driver.parties);
    const candidate = rng.chance(0.5) ? holder : rng.pick(driver.parties);
    const { wallet } = holder;
    const { address } = candidate.wallet;
    const position = this.#position(candidate, holder);
    const amount = rng.pick([0, 1, 7, 499, 500, 123_457]);
    const lock = rng.pick([0, 0, 1, 2999, LONGEST_LOCK, LONGEST_LOCK + 1]);
    const succeeds = (result: string): boolean => {
      // A panic or a failure without a name has digits or a hyphen.
      expect(result).toMatch(/^[A-Za-z]+$/);
      this.outcomes.add(result === "ok" ? action : result);
      return result === "ok";
    };
    const add = (to: typeof position, more: number) => Object.assign(to, { amount: to.amount + BigInt(more), lock });
    const actions = {
      delegate: () =>
        succeeds(driver.call(wallet, "delegate(address,uint32)", [address, lock], amount)) && add(position, amount),
      lock: () => succeeds(driver.call(wallet, "lock(address,uint32)", [address, lock])) && add(position, 0),
      register: () =>
        succeeds(this.#enter(holder, amount, { lock, commission: rng.pick([0, 1234]) })) &&
        add(this.#position(holder, holder), amount),
      replace: () => succeeds(this.#enter(holder)),
      flicker: () => rng.chance(0.3) && this.#flicker(holder),
      claim: () => succeeds(driver.call(wallet, "claim(address)", [address])),
      unbond: () =>
        succeeds(driver.call(wallet, "unbond(address,uint128)", [address, amount])) &&
        this.#unbonded(candidate, holder, amount),
      withdraw: () => this.#withdraw(holder, succeeds),
      slash: () => rng.chance(0.3) && this.#slash(candidate, succeeds),
      pay: () => driver.transact(wallet, { to: address, value: amount, price: rng.pick([1, 977]) }),
      select: () => driver.select(),
      wait: () => (driver.time += 1000 * rng.pick([1, PERIOD, UNBONDING])),
    };
    const action = rng.pick([
      ...Object.keys(actions),
      "delegate",
      "unbond",
      "withdraw",
      "withdraw",
    ]) as keyof typeof actions;
    actions[action]();
    this.#noteRevision();
    if (rng.chance(0.7)) driver.settle();
  }

  /**
   * Registers a candidate or replaces its keys, and checks that the staking contract limits how often a candidate gets new keys.
   * The limit exists because each new key can end an epoch. The contract allows three new keys in each selection period. A time
   * span of that length can overlap two periods, so a candidate gets at most seven keys in it: its first key, and three for each
   * period.
   */
  #enter(...[party, ...terms]: Parameters<StakeDriver["enter"]>): string {
    const result = this.driver.enter(party, ...terms);
    const times = this.#keyTimes.get(party)!;
    const now = this.driver.time / 1000;
    if (result === "ok") times.push(now);
    expect(times.filter((time) => time > now - PERIOD + 1).length).toBeLessThanOrEqual(7);
    return result;
  }

  /** Makes a candidate drop below the minimum stake and register again, as often as the contract allows. */
  #flicker(party: Party): void {
    const position = this.#position(party, party);
    const { wallet } = party;
    while (position.amount >= 500n) {
      const amount = Number(position.amount) - 499;
      expect(this.driver.call(wallet, "unbond(address,uint128)", [wallet.address, amount])).toBe("ok");
      this.#unbonded(party, party, amount);
      this.#noteRevision();
      if (this.#enter(party, amount, { lock: position.lock }) === "ok") position.amount += BigInt(amount);
      this.#noteRevision();
    }
  }

  #unbonded(candidate: Party, holder: Party, amount: number): void {
    const position = this.#position(candidate, holder);
    position.amount -= BigInt(amount);
    const notBefore = Math.floor(this.driver.time / 1000) + Math.max(UNBONDING, position.lock);
    const revision = this.driver.view<bigint>("revision()", "uint48");
    this.#withdrawals.get(holder)!.push({ candidate, amount: BigInt(amount), notBefore, revision });
  }

  #withdraw(holder: Party, succeeds: (result: string) => boolean): void {
    const { driver } = this;
    const list = this.#withdrawals.get(holder)!;
    const id = Math.floor(this.#rng.next() * list.length);
    const before = driver.balance(holder.wallet.address);
    if (!succeeds(driver.call(holder.wallet, "withdraw(uint256)", [id]))) return;
    expect(driver.time / 1000).toBeGreaterThanOrEqual(list[id]!.notBefore);
    const { amount, candidate, revision } = list[id]!;
    const isLiable = revision > (this.#offences.get(candidate) ?? revision);
    const loss = this.#repay(this.#position(candidate, holder), isLiable ? (amount + 19n) / 20n : 0n);
    expect(driver.balance(holder.wallet.address) - before).toBe(amount - loss);
    list[id]!.amount = 0n;
  }

  #slash(candidate: Party, succeeds: (result: string) => boolean): void {
    const { driver } = this;
    if (this.#offences.has(candidate) || !succeeds(driver.slash(driver.forge([candidate.attester])))) return;
    const [{ data }] = driver.rpc("eth_getLogs", { topics: [hashSignature("Slashed(address,uint48)")] });
    this.#offences.set(candidate, BigInt(data));
    for (const holder of driver.parties) {
      const position = this.#position(candidate, holder);
      this.#debts.set(position, (this.#revisions.get(BigInt(data))!.get(position) ?? 0n) / 20n);
      position.amount -= this.#repay(position, position.amount);
    }
    for (const { wallet } of driver.parties)
      driver.call(wallet, "collect(address,address)", [candidate.wallet.address, wallet.address]);
  }

  #repay(position: object, most: bigint): bigint {
    const debt = this.#debts.get(position) ?? 0n;
    const paid = debt < most ? debt : most;
    this.#debts.set(position, debt - paid);
    return paid;
  }

  /**
   * Checks the invariants of the staking contract: the supply of tokens is unchanged, and the contract can pay all that it owes.
   * The candidates' weights, the voting weights and the members must also match the tokens that each holder has bonded.
   */
  check(): void {
    const { driver } = this;
    const { parties, report } = driver;
    const accounts: Address[] = [
      VALIDATORS,
      BURNED,
      driver.owner.address,
      ...parties.map(({ wallet }) => wallet.address),
    ];
    const supply = FUNDS * BigInt(parties.length + 1) + BigInt(AMOUNTS.reduce((sum, amount) => sum + amount));
    expect(accounts.reduce((sum, account) => sum + driver.balance(account), 0n)).toBe(supply);
    let owed = 0n;
    const weights = new Map<Address, bigint>();
    for (const holder of parties) {
      let votes = 0n;
      const [pools] = driver.view<[Address[]]>("poolsOf(address)", "(address[])", holder.wallet.address);
      expect(new Set(pools).size).toBe(pools.length);
      for (const candidate of parties) {
        const { amount, lock } = this.#position(candidate, holder);
        if (pools.includes(candidate.wallet.address))
          owed += driver.position(candidate.wallet.address, holder.wallet.address).fees;
        if (amount === 0n) continue;
        expect(pools).toContain(candidate.wallet.address);
        const weight = amount + (amount * BigInt(lock)) / BigInt(LONGEST_LOCK);
        const found = driver.position(candidate.wallet.address, holder.wallet.address);
        expect([found.amount, found.weight]).toEqual([amount, weight]);
        weights.set(candidate.wallet.address, (weights.get(candidate.wallet.address) ?? 0n) + weight);
        [votes, owed] = [votes + weight, owed + amount];
      }
      expect(driver.view("getVotes(address)", "uint256", holder.wallet.address)).toBe(votes);
      owed += this.#withdrawals.get(holder)!.reduce((sum, { amount }) => sum + amount, 0n);
    }
    const reserved = driver.view<bigint>("reserved()", "uint256");
    expect([owed <= reserved, reserved - owed < 1000n, reserved <= driver.balance(VALIDATORS)]).toEqual([
      true,
      true,
      true,
    ]);
    for (const { account, weight } of report.candidates) expect(BigInt(weight)).toBe(weights.get(account) ?? 0n);
    const { members } = driver.machine.membership;
    expect(report.committee.stakes).toEqual(members.map(({ stake }) => stake));
    if (report.stage === "handover") return;
    const active = report.candidates.filter(({ isActive }) => isActive).map(({ name }) => name);
    expect(driver.observers).toEqual(active.filter((name) => !driver.members.includes(name)).sort());
  }
}

it(`the contract keeps its invariants in ${RUNS} runs of ${CALLS} random calls`, () => {
  const outcomes = new Set<string>();
  for (let run = 0; run < RUNS; run++) {
    const model = new Model(createRng(`${SEED} ${run}`));
    for (let call = 1; call <= CALLS; call++) {
      model.act();
      if (call % 10 === 0) model.check();
    }
    for (const outcome of model.outcomes) outcomes.add(outcome);
  }
  const rare = RUNS > 1 ? ["withdraw", "slash", "claim", "register", "StillLocked", "Banned"] : [];
  expect([...outcomes]).toEqual(expect.arrayContaining(["delegate", "unbond", "ZeroAmount", ...rare]));
});
