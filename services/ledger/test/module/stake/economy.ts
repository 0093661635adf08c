// The economic simulator. Random programs of honest and hostile accounts run the real contracts on two machines with a bridge.
// The model is plain data, so a restore takes it back together with its ledger.
import assert from "node:assert/strict";
import type { Committee, Hex } from "@quorate/evm";
import { createRng, type Rng } from "@quorate/sim";
import { reconcile } from "../../../src/bridge/index.ts";
import { VALIDATORS } from "../../../src/module/stake/index.ts";
import type { Contract } from "../contracts/contract.ts";
import { BLOCKED, DAY, OWNER, otherThan, SIDES, type Side, World, type WorldOptions } from "../contracts/world.ts";
import type { StakeDriver } from "./driver.ts";
import { type Call, findGovernor, installGovernor, Proposal, QUORUM_PERCENT } from "./governor.ts";

const STEPS = 40;
/** The number of accounts that are candidates. */
const CANDIDATES = 7;
/** The number of all accounts. Those that are not candidates only delegate their tokens to candidates. */
const PARTIES = 9;
const MIN_STAKE = 10n ** 18n;
/**
 * The maximum number of candidates that are slashed in one simulated run. A committee needs four members, so at least four
 * candidates must stay; otherwise not every token holder could withdraw at the end of the run.
 */
const SLASHED_MAX = 2;
const LIMIT = 5000;
const BURNED = "0x000000000000000000000000000000000000dead";
/**
 * Genesis settings that cancel the staking rules which the test driver would otherwise set, so that the ledger uses its default
 * rules.
 */
const DEFAULT_RULES = Object.fromEntries(
  ["seats", "requiresApproval", "minStake", "periodSeconds", "unbondingSeconds", "longestLockSeconds"].map((rule) => [
    rule,
    undefined,
  ]),
);
const UNBONDING = 14 * DAY;
const LONGEST_LOCK = 90 * DAY;

interface Position {
  readonly pool: number;
  readonly holder: number;
  /** The tokens that this holder has bonded, or is unbonding, with this candidate. Losses from slashing are not subtracted. */
  owed: bigint;
  /**
   * The amount from which the holder's loss by slashing is computed. For each proven offence of the candidate, the holder had
   * some tokens bonded with that candidate; this is the largest of these amounts.
   */
  liable: bigint;
  withdrawals: number[];
  /**
   * The weight that this holder's bonded tokens had when the latest selection of a committee began, which is when the ledger
   * reads all weights. `counted` is the same weight for the selection that chose the current committee.
   */
  read: bigint;
  counted: bigint;
  /**
   * The number of tokens that this holder had bonded with this candidate when the latest selection of a committee began and read
   * all weights.
   */
  readAmount: bigint;
  fees: bigint;
}

interface Term {
  readonly committee: Committee;
  /** The indexes of the candidates that have a seat in this term, except those that were slashed before it. */
  readonly pools: readonly number[];
  /**
   * The amounts of bonded tokens from which this term's committee was selected. There is one amount for each pair of a token
   * holder and a candidate, in the order of `positions` in the test's model of the ledger.
   */
  readonly amounts: readonly bigint[];
  /** The indexes of the candidates that have been slashed for an offence in this term. */
  readonly proven: number[];
  lastSeenAt: number;
}

interface Model {
  readonly positions: Position[];
  readonly slashed: number[];
  terms: Term[];
  readonly withdrawalCounts: number[];
  readonly supply: bigint;
  /** The index of the last commit after which the simulation has compared the ledger with this model. */
  observedIndex: number;
  readAt: number;
  countedAt: number;
  readonly transfers: Record<"Sent" | "Paid" | "Refunded", Map<Hex, bigint>>;
  covered: bigint;
}

const sum = (values: Iterable<bigint>): bigint => [...values].reduce((a, b) => a + b, 0n);
const emptyPosition = (pool: number, holder: number): Position => {
  return { pool, holder, owed: 0n, liable: 0n, withdrawals: [], read: 0n, counted: 0n, readAmount: 0n, fees: 0n };
};
const addressOf = (ledger: StakeDriver, party: number) => ledger.parties[party]!.wallet.address;
const positionOf = (ledger: StakeDriver, { holder, pool }: Position) =>
  ledger.position(addressOf(ledger, pool), addressOf(ledger, holder));
const supplyOf = (ledger: StakeDriver): bigint =>
  sum(
    [VALIDATORS, BURNED, OWNER, ...ledger.parties.map(({ wallet }) => wallet.address)].map((each) =>
      ledger.balance(each),
    ),
  );

/**
 * Runs a random simulation of the staking, governance and bridge contracts, in which honest and hostile accounts act as the seed
 * determines. Resolves with the names of the kinds of action that had an effect. Rejects at the first violated guarantee.
 */
export async function simulateEconomy(seed: number, options: WorldOptions = {}): Promise<ReadonlySet<string>> {
  const economy = new Economy(createRng(`economy ${seed}`), options);
  for (let step = 0; step < STEPS; step++) await economy.step();
  economy.leave();
  return economy.seen;
}

class Economy {
  readonly seen = new Set<string>();
  readonly #rng: Rng;
  readonly #world: World;
  readonly #models: Model[];
  readonly #backups: (() => void)[][] = [[], []];
  /**
   * The sides of the bridge whose ledger has been restored from a backup since the token contracts last moved to a new bridge.
   * The test asserts that such a ledger takes part in no further transfer.
   */
  readonly #restored = new Set<Side>();
  #hasRestored = false;
  #firstMessage = 0;

  constructor(rng: Rng, options: WorldOptions) {
    const amounts = Array.from(
      { length: CANDIDATES },
      () => MIN_STAKE * rng.pick([1n, 10n, 250n, 10_000n, 10_000n, 10n ** 7n]),
    );
    this.#rng = rng;
    this.#world = new World({
      ...options,
      amounts,
      parties: PARTIES,
      limit: LIMIT,
      funds: 10n ** 10n * MIN_STAKE,
      stake: { ...DEFAULT_RULES, ...options.stake },
    });
    this.#models = this.#world.ledgers.map((ledger) => ({
      positions: amounts.map((owed, pool) => {
        return { ...emptyPosition(pool, pool), owed, read: owed, counted: owed, readAmount: owed };
      }),
      ...{ slashed: [], withdrawalCounts: new Array(PARTIES).fill(0), supply: supplyOf(ledger), covered: 0n },
      ...{ terms: [], observedIndex: 0, readAt: 0, countedAt: ledger.term.weightsAt },
      transfers: { Sent: new Map(), Paid: new Map(), Refunded: new Map() },
    }));
    this.#world.onEvent = (side, { amount, id, kind }) => {
      const known = this.#models[side]!.transfers[kind];
      assert(!this.#restored.has(side), `a restored ledger has ${kind.toLowerCase()} a transfer`);
      assert(!known.has(id), `a transfer is ${kind.toLowerCase()} twice`);
      known.set(id, amount);
      this.seen.add(kind);
    };
    const { govern } = this.#world;
    this.#world.govern = (side, calls) => {
      const governor = findGovernor(this.#world.ledgers[side]);
      if (governor === undefined) govern(side, calls);
      else assert(this.#propose(side, governor, calls, true), "all holders together cannot govern");
    };
    for (const side of SIDES) {
      this.#observe(side);
      this.#backUp(side);
    }
  }

  async step(): Promise<void> {
    const rng = this.#rng;
    const world = this.#world;
    const side = rng.pick(SIDES);
    const ledger = world.ledgers[side];
    for (const each of world.ledgers) each.time += 2000;
    const actions = {
      delegate: () => this.#delegate(side),
      unbond: () => this.#unbond(side, rng.pick(this.#models[side]!.positions), rng.pick([1n, 2n])),
      withdraw: () => this.#withdraw(side, rng.pick(this.#models[side]!.positions)),
      fail: () => this.#fail(ledger),
      equivocate: () => this.#equivocate(side),
      vote: () => this.#vote(side),
      period: () => this.#passPeriod(),
      send: () =>
        world.send(
          side,
          rng.pick([1, 70, 3000, LIMIT]),
          rng.pick([OWNER, OWNER, OWNER, BLOCKED, world.ends[otherThan(side)]]),
        ) === "ok",
      relay: () => world.relay(this.#firstMessage),
      replay: () => world.messages.length > 0 && world.deliver(rng.pick(world.messages)) === "ok",
      resend: () => this.#resend(side),
      backUp: () => this.#backUp(side),
      restore: () => rng.pick(this.#backups[side]!)(),
      move: () => this.#move(),
      cover: () => this.#cover(),
    };
    const frequent = ["delegate", "unbond", "period", "send", "send", "send", "relay", "relay", "relay"];
    const action = rng.pick([...Object.keys(actions), ...frequent]) as keyof typeof actions;
    if ((await actions[action]()) !== false) this.seen.add(action);
    for (const each of SIDES) this.#observe(each);
    this.#checkBridge();
  }

  #call(
    side: Side,
    party: number,
    signature: string,
    values: readonly (string | number | bigint)[],
    value = 0n,
  ): boolean {
    const ledger = this.#world.ledgers[side];
    const result = ledger.call(ledger.parties[party]!.wallet, signature, values, value);
    assert.match(result, /^[A-Za-z]+$/, `${signature} fails without a named error`);
    return result === "ok";
  }

  #delegate(side: Side): boolean {
    const rng = this.#rng;
    const ledger = this.#world.ledgers[side];
    const { positions } = this.#models[side]!;
    const pool = Math.floor(CANDIDATES * rng.next());
    const holder = rng.pick([0, PARTIES - 2, PARTIES - 1]);
    const amount = rng.pick([1n, 999n, 10_000n * MIN_STAKE, 90_000_000n * MIN_STAKE]);
    const lock = rng.pick([0, 0, 30 * DAY, LONGEST_LOCK]);
    if (!this.#call(side, holder, "delegate(address,uint32)", [addressOf(ledger, pool), lock], amount)) return false;
    const find = () => positions.find((each) => each.pool === pool && each.holder === holder);
    if (!find()) positions.push(emptyPosition(pool, holder));
    find()!.owed += amount;
    return true;
  }

  /**
   * Unbonds the fraction 1 / `divisor` of the tokens that a holder has bonded with a candidate, and returns whether it has
   * unbonded any. A candidate that is not slashed always keeps its own minimum stake bonded, so that part is excluded first.
   */
  #unbond(side: Side, position: Position, divisor: bigint): boolean {
    const ledger = this.#world.ledgers[side];
    const model = this.#models[side]!;
    const { holder, pool } = position;
    const amount = (positionOf(ledger, position).amount - this.#keptBy(model, position)) / divisor;
    if (amount === 0n) return false;
    assert(
      this.#call(side, holder, "unbond(address,uint128)", [addressOf(ledger, pool), amount]),
      "a holder cannot unbond",
    );
    position.withdrawals.push(model.withdrawalCounts[holder]!++);
    return true;
  }

  #keptBy({ slashed }: Model, { holder, pool }: Position): bigint {
    return holder === pool && !slashed.includes(pool) ? MIN_STAKE : 0n;
  }

  /** Makes a holder withdraw the fees that it has earned with a candidate, and the tokens whose unbonding has finished. */
  #withdraw(side: Side, position: Position): void {
    const ledger = this.#world.ledgers[side];
    const gainOf = (signature: string, value: string | number): bigint | undefined => {
      const before = ledger.balance(addressOf(ledger, position.holder));
      if (!this.#call(side, position.holder, signature, [value])) return undefined;
      return ledger.balance(addressOf(ledger, position.holder)) - before;
    };
    if (position.fees > 0n)
      assert.equal(gainOf("claim(address)", addressOf(ledger, position.pool)), position.fees, "fees are not paid");
    position.fees = 0n;
    position.withdrawals = position.withdrawals.filter((id) => {
      const gain = gainOf("withdraw(uint256)", id);
      position.owed -= gain ?? 0n;
      return gain === undefined;
    });
  }

  /**
   * Takes the replica of a random candidate down, or brings it back if it is down. The replica stays up if members with a third
   * of the stake would then be down, because that would stop the cluster.
   */
  #fail(ledger: StakeDriver): void {
    const { name } = this.#rng.pick(ledger.parties.slice(0, CANDIDATES));
    if (!ledger.down.delete(name)) ledger.down.add(name);
    const { members } = ledger.machine.membership;
    const stakeOf = (list: typeof members): number => list.reduce((total, { stake }) => total + stake, 0);
    if (3 * stakeOf(members.filter((each) => ledger.down.has(each.name))) >= stakeOf(members)) ledger.down.delete(name);
  }

  /**
   * Picks a member of a current or past committee that can still be slashed for that term, forges its signature of a false block,
   * and has it slashed. Sometimes the member's offences in all such terms are reported, in either order, as an offender might try
   * in order to lower its loss. Returns whether there was such a member.
   */
  #equivocate(side: Side): boolean {
    const ledger = this.#world.ledgers[side];
    const { positions, slashed, terms } = this.#models[side]!;
    const offences = terms
      .filter(({ lastSeenAt }) => ledger.time < lastSeenAt + 1000 * UNBONDING)
      .flatMap((term) => term.pools.flatMap((pool) => (term.proven.includes(pool) ? [] : { pool, term })))
      .filter(({ pool }) => slashed.length < SLASHED_MAX || slashed.includes(pool));
    if (offences.length === 0) return false;
    const chosen = this.#rng.pick(offences);
    const ofPool = offences.filter(({ pool }) => pool === chosen.pool);
    for (const { pool, term } of this.#rng.pick([[chosen], ofPool, ofPool.toReversed()])) {
      const result = ledger.slash(ledger.forge([ledger.parties[pool]!.attester], 1, term.committee));
      // Several terms can rest on the same positions.
      const isKnown = result === "NothingToSlash" && slashed.includes(pool);
      assert(result === "ok" || isKnown, "a forged attestation is not slashed");
      term.proven.push(pool);
      if (!slashed.includes(pool)) slashed.push(pool);
      for (const [at, amount] of term.amounts.entries())
        if (positions[at]!.pool === pool && amount > positions[at]!.liable) positions[at]!.liable = amount;
    }
    return true;
  }

  /**
   * Lets the token holders vote on a new number of seats, and returns whether the proposal was executed. The first such vote
   * makes the governance contract the owner of the ledger. From then on, the owner's other actions in this simulation, closing
   * and moving the bridge, need a vote of the holders too.
   */
  #vote(side: Side): boolean {
    const ledger = this.#world.ledgers[side];
    const seats = this.#rng.pick([4, 5, 21]);
    const governor = findGovernor(ledger) ?? installGovernor(ledger);
    const seatsNow = () => Number(ledger.view("parameters()", "uint8"));
    const before = seatsNow();
    const isExecuted = this.#propose(side, governor, [[VALIDATORS, "setSeats(uint8)", seats]], false);
    assert.equal(seatsNow(), isExecuted ? seats : before, "the seats do not follow the vote");
    return isExecuted;
  }

  /**
   * Proposes the calls to the governance contract, and lets the token holders vote. Between the proposal and the voting, one
   * holder bonds or unbonds tokens, which must not change its voting weight. Returns whether the calls were executed.
   */
  #propose(side: Side, governor: Contract, calls: readonly Call[], isUnanimous: boolean): boolean {
    const rng = this.#rng;
    const ledger = this.#world.ledgers[side];
    const { positions, slashed } = this.#models[side]!;
    for (const { holder, pool } of positions.filter(({ pool }) => slashed.includes(pool)))
      this.#call(side, 0, "collect(address,address)", [addressOf(ledger, pool), addressOf(ledger, holder)]);
    const weights = ledger.parties.map((_, holder) => this.#weightOf(side, holder));
    const proposal = new Proposal(ledger, governor, calls);
    this.#observe(side);
    if (rng.chance(0.5)) this.#delegate(side);
    else this.#unbond(side, rng.pick(positions), 2n);
    this.#observe(side);
    const votes = [0n, 0n];
    for (const [holder, weight] of weights.entries()) {
      if (!isUnanimous && rng.chance(0.3)) continue;
      const isFor = isUnanimous || rng.chance(0.6);
      proposal.vote(ledger.parties[holder]!.wallet, isFor);
      votes[Number(isFor)]! += weight;
    }
    assert.deepEqual(proposal.votes, votes, "the votes are not the weights of the snapshot");
    const [against, approving] = votes as [bigint, bigint];
    const hash = proposal.finish();
    const isAccepted = approving > against && approving >= (sum(weights) * QUORUM_PERCENT) / 100n;
    assert.equal(hash !== undefined, isAccepted, "the result does not follow the votes");
    if (hash !== undefined) this.#world.note(side, hash);
    return isAccepted;
  }

  #weightOf(side: Side, holder: number): bigint {
    const own = this.#models[side]!.positions.filter((each) => each.holder === holder);
    return sum(own.map((each) => positionOf(this.#world.ledgers[side], each).weight));
  }

  /**
   * Advances the time of both ledgers by one day, and lets each select its next committee. Unless `isCalm` is set, a holder may
   * delegate tokens after the selection has read the weights, as an attacker would.
   */
  #passPeriod(isCalm = false): void {
    const { ledgers } = this.#world;
    const time = Math.max(...ledgers.map((ledger) => ledger.time)) + 1000 * DAY;
    for (const side of SIDES) {
      const ledger = ledgers[side];
      ledger.time = time;
      ledger.transact(ledger.owner, { to: OWNER, price: this.#rng.pick([1, 977, 1e6]) });
      this.#observe(side);
      if (!isCalm && this.#rng.chance(0.5)) this.#delegate(side);
      const isSelecting = (): boolean => ledger.term.stage !== "waiting";
      for (let call = 0; isSelecting(); call++) {
        assert(call < 20, "a selection does not end");
        ledger.settle();
        this.#observe(side);
        if (isSelecting()) ledger.tick();
        this.#observe(side);
      }
    }
  }

  #backUp(side: Side): void {
    const restore = this.#world.backUp(side);
    const model = structuredClone(this.#models[side]!);
    this.#backups[side]!.push(() => {
      restore();
      this.#models[side] = structuredClone(model);
      this.#restored.add(side);
      this.#hasRestored = true;
      // The new cluster pays the fees of the old term, and reads the weights at once.
      this.#observe(side, true);
      if (!this.#rng.chance(0.3)) return;
      const { locked } = this.#world;
      this.#world.repeatLost(side);
      this.#models[0]!.covered += this.#world.locked - locked;
    });
  }

  #move(): void {
    this.#restored.clear();
    this.#firstMessage = this.#world.move();
  }

  #resend(side: Side): boolean {
    const count = this.#models[side]!.transfers.Sent.size;
    return count > 0 && this.#world.call(side, "resend(uint256)", Math.floor(count * this.#rng.next())) === "ok";
  }

  /**
   * The tokens that the bridge has lost because a ledger was restored from an old backup, minus the tokens that the ledger's
   * owner has paid in to make up for that. A transfer is lost if one ledger has paid it out, although the other ledger no longer
   * has it or has refunded it.
   */
  get #loss(): bigint {
    const lost = SIDES.flatMap((side) => {
      const { Refunded, Sent } = this.#models[otherThan(side)]!.transfers;
      return [...this.#models[side]!.transfers.Paid].flatMap(([id, amount]) =>
        Sent.has(id) && !Refunded.has(id) ? [] : amount,
      );
    });
    return sum(lost) - this.#models[0]!.covered;
  }

  async #cover(): Promise<boolean> {
    const { shortfall } = await reconcile(this.#world.chains, this.#world.ends[0]);
    assert.equal(
      shortfall,
      this.#loss > 0n ? this.#loss : 0n,
      "the report has another shortfall than the restore has lost",
    );
    this.#world.cover(shortfall);
    this.#models[0]!.covered += shortfall;
    return shortfall > 0n;
  }

  #checkBridge(): void {
    const { locked, minted } = this.#world;
    const unsettled = SIDES.flatMap((side) => {
      const { Refunded, Sent } = this.#models[side]!.transfers;
      const { Paid } = this.#models[otherThan(side)]!.transfers;
      return [...Sent].flatMap(([id, amount]) => (Paid.has(id) || Refunded.has(id) ? [] : amount));
    });
    assert.equal(minted + sum(unsettled) - locked, this.#loss, "the shortfall is not what the restores have lost");
    if (!this.#hasRestored) assert.equal(this.#loss, 0n, "a bridge without a restore has lost tokens");
    if (this.#restored.size === 0 && this.#world.end(0).view<boolean>("isReady()", "bool"))
      assert(locked >= minted, "an open bridge has minted more than it has locked");
  }

  /**
   * Checks the token supply, the fees and the stakes of a ledger against the simulation's model, and updates that model. The
   * expected stakes depend on the weights that the candidates had when the committee was selected. The model records these
   * weights itself, by watching the stages of each selection, and does not use the staking contract's history of the bonded
   * amounts.
   */
  #observe(side: Side, isNew = false): void {
    const ledger = this.#world.ledgers[side];
    const model = this.#models[side]!;
    if (!isNew && model.observedIndex === ledger.machine.index) return;
    model.observedIndex = ledger.machine.index;
    const { members } = ledger.machine.membership;
    // The rate limit of a light member pays for few transactions.
    ledger.author = members.toSorted((a, b) => b.stake - a.stake)[0]!.number;
    const { committee, nextSelectionAt, stage, weightsAt } = ledger.term;
    const found = model.positions.map((position) => ({ position, ...positionOf(ledger, position) }));
    assert.equal(supplyOf(ledger), model.supply, "the supply has changed");
    const weightOf = (pool: number) => sum(model.positions.map((each) => (each.pool === pool ? each.counted : 0n)));
    const gainOf = (pool: number) =>
      sum(found.map(({ fees, position }) => (position.pool === pool ? fees - position.fees : 0n)));
    for (const { fees, position } of found) {
      const due = (gainOf(position.pool) * position.counted) / (weightOf(position.pool) || 1n);
      assert(
        Math.abs(Number(fees - position.fees - due)) <= PARTIES,
        "fees do not follow the weights that were counted",
      );
    }
    const isRead = stage === "roll-call" && nextSelectionAt !== model.readAt;
    const isCounted = weightsAt !== model.countedAt;
    if (isRead || isNew) {
      // The contract counts the tokens of a slash until they are collected, but a slashed pool gets no further seat.
      for (const { amount, position, weight } of found) Object.assign(position, { read: weight, readAmount: amount });
      model.readAt = nextSelectionAt;
    }
    for (const { fees, position } of found)
      Object.assign(position, { fees }, (isCounted || isNew) && { counted: position.read });
    model.countedAt = weightsAt;
    const pools = members.map(({ name }) => ledger.parties.indexOf(ledger.party(name)));
    if (isNew) model.terms = [];
    if (model.terms.at(-1)?.committee.term !== committee.term) {
      // A term that only drops a slashed member rests on the positions of the term before.
      const amounts = (!isCounted && model.terms.at(-1)?.amounts) || model.positions.map((each) => each.readAmount);
      const unslashed = pools.filter((pool) => !model.slashed.includes(pool));
      model.terms.push({ committee, amounts, pools: unslashed, proven: [], lastSeenAt: 0 });
    }
    model.terms.at(-1)!.lastSeenAt = ledger.time;
    // The first committee of a cluster is not selected.
    if (committee.term === 0) return;
    const seats = members.map(({ stake }, at) => ({ stake: BigInt(stake), weight: weightOf(pools[at]!) }));
    const totalOf = (field: "stake" | "weight", mask = -1) =>
      sum(seats.map((seat, at) => ((mask >> at) & 1 ? seat[field] : 0n)));
    for (let mask = 1; mask < 2 ** seats.length; mask++)
      if (4n * totalOf("weight", mask) < totalOf("weight"))
        assert(
          3n * totalOf("stake", mask) < totalOf("stake"),
          "less than a quarter of the weight has a third of the stake",
        );
  }

  /**
   * Ends the simulation by making all holders unbond and withdraw their tokens. Checks that only the holders of slashed
   * candidates get back less than they have bonded, and that only the tokens which stay bonded still have voting weight.
   */
  leave(): void {
    for (const side of SIDES) {
      this.#world.ledgers[side].down.clear();
      for (const position of this.#models[side]!.positions) this.#unbond(side, position, 1n);
    }
    // The first selection may have read its weights before.
    for (let round = 0; round < 2; round++) this.#passPeriod(true);
    for (const side of SIDES) {
      const ledger = this.#world.ledgers[side];
      const model = this.#models[side]!;
      ledger.time += 1000 * LONGEST_LOCK;
      for (const position of model.positions) {
        this.#withdraw(side, position);
        const lost = position.owed - this.#keptBy(model, position);
        assert.equal(lost, position.liable / 20n, "a holder does not lose 5 % of its tokens behind an offence");
      }
      for (let holder = 0; holder < PARTIES; holder++) {
        assert.equal(
          ledger.view("getVotes(address)", "uint256", addressOf(ledger, holder)),
          this.#weightOf(side, holder),
          "votes without weight",
        );
      }
      assert.equal(supplyOf(ledger), model.supply, "the supply has changed");
    }
  }
}
