// A simulated cluster with stake. Four members begin, of which the first is no candidate, and five more candidates follow.
//
//   faults and changes of stake ──► all replicas return ──► heavy candidates and a member die ──► the selection must go on
//
// Meanwhile, replicas attest their newest blocks, and a prosecutor tries to slash them. In every second seed, one candidate attests a false block.
import { encodeUtf8, memberStatement, toHex as plainHex } from "@quorate/core";
import { type Attestation, type Committee, type Hex, isSupermajority, keccak, toHex } from "@quorate/evm";
import {
  CLUSTER,
  DEFAULT_WORKLOAD,
  defineScenario,
  type Fault,
  machineWorkload,
  type Replica,
  type Rng,
  replyValue,
  type Scenario,
  type ScenarioRun,
  toyKey,
  toyKeys,
  type Violation,
  wordsOf,
} from "@quorate/sim";
import { readSettings } from "../../../src/genesis.ts";
import { createLedgerModule } from "../../../src/module/index.ts";
import type { Duty, StakeReport, TermReport } from "../../../src/module/stake/index.ts";
import { STAKE_TOTAL } from "../../../src/module/stake/selection.ts";
import { nativeRecover } from "../../../src/recover.ts";
import { type Fields, Wallet } from "../../wallet.ts";
import { payments, wallets } from "../exercise.ts";
import { callOf, certificateValue, OWNER_SECRET, partyOf, SLASH, stakeLedger } from "./genesis.ts";

/**
 * A deliberate defect that the scenario must detect. With "attests-early", a replica signs an attestation with the number of a
 * ledger block that it does not have yet. With "dead-answer", a dead replica seems to answer when the selection of a committee
 * checks which candidates are running.
 */
export type Canary = "attests-early" | "dead-answer";

const PARTIES = Array.from({ length: 9 }, (_, number) => partyOf(number, `m${number}`, toyKey(number, 0)));
const MEMBERS = 4;
const FAULTS_MS = 4000;
const DEATH_MS = 3500;
const DUTY_MS = 25;
const PROSECUTOR = new Wallet(98);

export function stakeScenario(seed: number, canary?: Canary): Scenario {
  const ledger = stakeLedger({
    members: PARTIES.slice(0, MEMBERS),
    candidates: PARTIES.slice(1).map((party, at) => [party, 1000 - 50 * at] as const),
    funded: [...wallets(), ...PARTIES.map(({ wallet }) => wallet)],
    stake: { periodSeconds: 1, isLottery: seed % 3 === 0 },
  });
  let script: StakeScript;
  return defineScenario({
    name: "stake",
    about: "Stake selects the members while replicas restart, lose their disks and die.",
    stakes: new Array(MEMBERS).fill(1),
    fault: { crash: 0, byzantine: 1 },
    spares: PARTIES.length - MEMBERS,
    delays: { kind: "constant", ms: 2 + (seed % 4) * 2 },
    noticeMs: [50, 200],
    workload: { ...DEFAULT_WORKLOAD, clients: 2, thinkMs: 250 },
    uses: machineWorkload({
      modules: [createLedgerModule(readSettings(ledger), nativeRecover())],
      exercises: [{ of: payments, weight: 1 }],
    }),
    chaosMs: [FAULTS_MS + 2000 + DEATH_MS, FAULTS_MS + 2000 + DEATH_MS],
    script(run) {
      script = new StakeScript(run, seed % 2 === 0, canary);
    },
    check: () => script.check(),
  });
}

interface Evidence extends Attestation {
  readonly committee: Committee;
  readonly signer: number;
  readonly signature: Hex;
}

class StakeScript {
  readonly #run: ScenarioRun;
  readonly #rng: Rng;
  readonly #canary: Canary | undefined;
  readonly #offender: number | undefined;
  readonly #violations: Violation[] = [];
  readonly #evidence: Evidence[] = [];
  readonly #dueAt = new Map<number, number>();
  #hasOffended = false;
  #wiped: Replica | undefined;
  #dead: readonly Replica[] = [];
  /**
   * The member whose answer to the roll call the scenario holds back. (The selection of a committee begins with a roll call, in
   * which each running candidate answers.) The answer waits until the scenario has killed the replicas that must die during the
   * roll call. Otherwise one commit could contain all answers, and end the roll call too early.
   */
  #late: number | undefined;

  constructor(run: ScenarioRun, hasOffender: boolean, canary: Canary | undefined) {
    this.#run = run;
    this.#rng = run.rng.fork("stake");
    this.#canary = canary;
    this.#offender = hasOffender ? this.#rng.pick([1, 2, 5, 8]) : undefined;
    for (const replica of run.replicas) replica.start();
    const forever = Number.POSITIVE_INFINITY;
    this.#repeat(DUTY_MS, forever, () => this.#fulfilDuties());
    this.#repeat(300, FAULTS_MS, () => this.#causeFault());
    this.#repeat(300, FAULTS_MS, () => this.#changeStake());
    this.#repeat(200, FAULTS_MS + 1000, () => this.#attest(this.#rng.pick(run.replicas)));
    this.#repeat(400, FAULTS_MS + 2000 + DEATH_MS, () => this.#prosecute());
    run.after(FAULTS_MS + 1000, () => this.#killWhenCalm());
  }

  check(): readonly Violation[] {
    const found = [...this.#violations];
    for (const [number, { wallet }] of PARTIES.entries()) {
      // The third word of the pool, after four other words.
      const pool = this.#query<string>("eth_call", callOf("candidateOf(address)", [wallet.address])) ?? "";
      const isSlashed = pool.slice(2 + 64 * 6, 2 + 64 * 7).endsWith("1");
      if (isSlashed && number !== this.#offender)
        found.push({ kind: "safety", text: `the honest m${number} is slashed` });
      if (isSlashed) this.#run.note("slashed", 1);
    }
    this.#run.note("terms", this.#query<TermReport>("quorate_getTerm")!.committee.term);
    return found;
  }

  #repeat(meanMs: number, forMs: number, act: () => void): void {
    const end = this.#run.now + forMs;
    const next = (): void =>
      this.#run.after(meanMs * (0.5 + this.#rng.next()), () => {
        if (this.#run.now >= end) return;
        act();
        next();
      });
    next();
  }

  get #newest(): Replica {
    return this.#run.replicas
      .filter(({ machine }) => !machine.isApplying)
      .reduce((a, b) => (b.index > a.index ? b : a));
  }

  #query<Result>(method: string, parameter?: unknown, { machine }: Replica = this.#newest): Result | undefined {
    const answer = machine.query(wordsOf(["ETH.QUERY", method, JSON.stringify([parameter])]), machine.time);
    return "reply" in answer && answer.reply.kind === "bulk"
      ? (JSON.parse(`${replyValue(answer.reply)}`) ?? undefined)
      : undefined;
  }

  #fulfilDuties(): void {
    const run = this.#run;
    for (const replica of run.replicas) {
      const isImitated = this.#canary === "dead-answer" && this.#dead.includes(replica);
      const speaker = isImitated ? this.#newest : replica;
      if (!isReady(speaker) || run.now < (this.#dueAt.get(replica.self) ?? 0)) continue;
      const duty = this.#query<Duty>("quorate_getDuty", replica.self, speaker);
      if (duty === undefined || (duty.kind === "ready" && replica.self === this.#late)) continue;
      const key = replica.publicKeys[0]!;
      const sign = (words: readonly string[]) => plainHex(toyKeys([key]).sign(key, memberStatement(CLUSTER, words)));
      const words = PARTIES[replica.self]!.attester.fulfil(duty, {
        number: replica.self,
        directory: replica.disk.directory,
        sign,
      });
      if (duty.kind === "attest") {
        const { committee } = this.#query<TermReport>("quorate_getTerm", undefined, speaker)!;
        this.#evidence.push({ ...duty.attestation, committee, signer: replica.self, signature: words[2] as Hex });
      }
      this.#dueAt.set(replica.self, run.now + 150);
      run.submit(speaker.self, words, () => this.#dueAt.delete(replica.self));
    }
  }

  /**
   * Injects a random fault. It wipes only one disk at a time, and never that of a member with a third of the stake, so that the
   * committee stays within its fault bounds.
   */
  #causeFault(): void {
    const rng = this.#rng;
    const { nemesis, replicas } = this.#run;
    const member = rng.pick(replicas).self;
    const restartMs = 20 + 600 * rng.next();
    const later = (fault: Fault): void => this.#run.after(restartMs, () => nemesis.apply(fault));
    const verb = rng.pick([
      "wipe",
      "wipe",
      "wipe",
      "crash-at",
      "crash-at",
      "reboot",
      "pause",
      "partition",
      "aim",
      "blackout",
    ] as const);
    if (verb === "wipe" && this.#mayHaveThird(member)) return;
    if (verb === "wipe" && this.#hasRecovered) this.#wiped = replicas[member];
    if (verb === "wipe" && this.#wiped?.self === member) nemesis.apply({ verb, member, restartMs });
    if (verb === "crash-at") nemesis.apply({ verb, member, restartMs, action: 1 + Math.floor(40 * rng.next()) });
    if (verb === "reboot" || verb === "pause") nemesis.apply({ verb, member });
    if (verb === "pause") later({ verb: "resume", member });
    if (verb === "blackout" && rng.chance(0.3)) nemesis.apply({ verb, restartMs });
    if (verb === "partition") {
      nemesis.apply({ verb, groups: [[member], replicas.map(({ self }) => self).filter((self) => self !== member)] });
      later({ verb: "heal" });
    }
    if (verb === "aim") {
      const fault = {
        verb: "crash-at",
        member: 0,
        action: 1 + Math.floor(6 * rng.next()),
        restartMs: restartMs / 4,
      } as const;
      nemesis.apply({
        verb,
        event: rng.pick(["end-signed", "epoch-ended", "epoch-started"] as const),
        times: 1,
        faults: [{ at: 0, fault }],
      });
    }
  }

  /**
   * Whether a member holds a third of the stake now, or might do so in a next committee that is already selected but has not
   * started yet.
   */
  #mayHaveThird(member: number): boolean {
    const { candidates = [], stage } = this.#query<StakeReport>("quorate_getStake") ?? {};
    const own = candidates.find(({ name }) => name === PARTIES[member]!.name);
    if (own === undefined) return false;
    const lightest = candidates.filter((each) => each !== own).slice(1 - MEMBERS);
    const isHeavy = 2 * Number(own.weight) >= lightest.reduce((sum, { weight }) => sum + Number(weight), 0);
    return 3 * own.stake >= STAKE_TOTAL || (isHeavy && (stage === "confirming" || stage === "handover"));
  }

  get #hasRecovered(): boolean {
    return this.#wiped === undefined || isReady(this.#wiped) || this.#run.nemesis.isGone(this.#wiped.self);
  }

  #changeStake(): void {
    const rng = this.#rng;
    const { wallet } = rng.pick(PARTIES.slice(1));
    const change = rng.pick(["bond", "bond", "bond", "unbond", "address", "seats"] as const);
    if (change === "bond") this.#send(wallet, callOf("bond(uint32)", [0], rng.pick([100, 400, 3000])));
    if (change === "unbond") this.#send(wallet, callOf("unbond(address,uint128)", [wallet.address, 200]));
    if (change === "address")
      this.#send(wallet, callOf("setPeerAddress(string)", [`host:${Math.ceil(this.#run.now)}`]));
    if (change === "seats") this.#send(new Wallet(OWNER_SECRET), callOf("setSeats(uint8)", [rng.pick([4, 5, 6])]));
  }

  #send(wallet: Wallet, fields: Fields): void {
    const nonce = Number(this.#query("eth_getTransactionCount", wallet.address) ?? 0);
    // The checkers tell commands apart by their words.
    const gas = 5_000_000 + this.#run.clients.unique();
    const ready = this.#run.replicas.filter(isReady);
    if (ready.length > 0)
      this.#run.submit(this.#rng.pick(ready).self, ["ETH.SEND", wallet.sign({ ...fields, nonce, gas }).raw]);
  }

  #attest(replica: Replica): void {
    const report = isReady(replica) ? this.#query<TermReport>("quorate_getTerm", undefined, replica) : undefined;
    if (report === undefined) return;
    const header = this.#query<{ hash: Hex; number: Hex }>("eth_getHeaderByNumber", "latest", replica)!;
    const number = Number(header.number) + (this.#canary === "attests-early" ? 1 : 0);
    const sign = (signer: number, blockHash: Hex): void => {
      const attestation = { term: report.committee.term, number, blockHash };
      const signature = PARTIES[signer]!.attester.attest(report, attestation);
      this.#evidence.push({ ...attestation, committee: report.committee, signer, signature });
    };
    if (report.replicas.includes(replica.self)) sign(replica.self, header.hash);
    // Only the attestation of a member is an offence.
    if (this.#offender === undefined || this.#hasOffended || !report.replicas.includes(this.#offender)) return;
    this.#hasOffended = true;
    sign(this.#offender, toHex(keccak(encodeUtf8("false"))));
  }

  /**
   * Tries to slash a replica for signing a wrong ledger block. It picks one of the attestations that the scenario has collected,
   * preferably one whose block hash differs from that of the real block. It then submits that attestation to the staking
   * contract, together with the proof that a slash needs: a certificate that the members sign for the real block with the same
   * number.
   */
  #prosecute(): void {
    const report = this.#query<TermReport>("quorate_getTerm");
    if (report === undefined || this.#evidence.length === 0) return;
    const hashAt = (number: number, replica?: Replica) =>
      this.#query<{ hash: Hex }>("eth_getHeaderByNumber", number, replica)?.hash;
    const suspects = this.#evidence.filter(({ blockHash, number }) => hashAt(number) !== blockHash);
    if (suspects.length === 0 && !this.#rng.chance(0.1)) return;
    const {
      blockHash: stated,
      number,
      signature,
      signer,
      committee: signedIn,
    } = this.#rng.pick(suspects.length > 0 ? suspects : this.#evidence);
    const { committee } = report;
    const blockHash = hashAt(number) ?? stated;
    const signatures = report.replicas.map((member): Hex => {
      const agrees = hashAt(number, this.#run.replicas[member]) === blockHash;
      return agrees ? PARTIES[member]!.attester.attest(report, { term: committee.term, number, blockHash }) : "0x";
    });
    if (!isSupermajority(committee.stakes, (at) => signatures[at] !== "0x")) return;
    const truth = certificateValue({ committee, number, blockHash, signatures });
    const own = signedIn.attesters.map((each) => (each === PARTIES[signer]!.attester.address ? signature : "0x"));
    const forged = certificateValue({ committee: signedIn, number, blockHash: stated, signatures: own });
    this.#send(PROSECUTOR, callOf(SLASH, [forged, truth]));
    if (
      !this.#query<StakeReport>("quorate_getStake")!.candidates.some(
        ({ name, isActive }) => name === `m${this.#offender}` && isActive,
      )
    )
      this.#evidence.splice(0, this.#evidence.length, ...this.#evidence.filter((each) => each.signature !== signature));
  }

  /**
   * Waits until all replicas are ready, and then gives two candidates without a seat the highest weights, so that they would win
   * seats. It kills both, together with one member, while the next selection of a committee is checking which candidates are
   * running.
   */
  #killWhenCalm(favoured: readonly Replica[] = []): void {
    const run = this.#run;
    const report = this.#query<TermReport>("quorate_getTerm");
    const present = run.replicas.filter(({ self }) => !run.nemesis.isGone(self));
    const isCalm = present.every(
      (each) => isReady(each) && each.runtime!.epoch.epoch === run.nemesis.operator.roster.epoch,
    );
    if (!run.open || run.healedAt < run.now) return;
    if (favoured.length === 0 && isCalm && report?.stage === "waiting") {
      favoured = present.filter(({ self }) => !report.replicas.includes(self) && self !== this.#offender).slice(0, 2);
      for (const { self } of favoured) this.#send(PARTIES[self]!.wallet, callOf("bond(uint32)", [0], 100_000));
      const { stakes } = report.committee;
      if (favoured.length > 0) this.#late = report.replicas[stakes.indexOf(Math.min(...stakes))];
    }
    // One answer is in the state, so the other one is probably under way.
    const hasAnswered = ({ self }: Replica): boolean => this.#query("quorate_getDuty", self) === undefined;
    // The cluster need not survive the death of a member with a third of the stake.
    const dispensable = report?.replicas.filter((_, at) => report.committee.stakes[at]! < STAKE_TOTAL / 3) ?? [];
    if (report?.stage !== "roll-call" || !isCalm || !favoured.some(hasAnswered)) {
      run.after(2, () => this.#killWhenCalm(favoured));
      return;
    }
    this.#late = undefined;
    this.#dead = [
      ...favoured.filter(({ self }) => !report.replicas.includes(self)),
      run.replicas[this.#rng.pick(dispensable)]!,
    ];
    for (const replica of this.#dead) {
      replica.crashAtAction(Number.POSITIVE_INFINITY);
      replica.crash();
    }
    run.after(DEATH_MS - 1000, () => this.#checkProgress(report));
  }

  #checkProgress(before: TermReport): void {
    const run = this.#run;
    if (run.healedAt < run.now) return;
    const { candidateCount, replicas, weightsAt } = this.#query<TermReport>("quorate_getTerm")!;
    const isStalled = run.replicas.every(
      ({ isUp, machine }) => !isUp || machine.time < (this.#newest.runtime?.time ?? 0) - 1500,
    );
    const isKept = weightsAt <= before.weightsAt || this.#dead.some(({ self }) => replicas.includes(self));
    if (isStalled || (isKept && candidateCount - this.#dead.length >= MEMBERS))
      this.#violations.push({
        kind: "no-progress",
        text: `no selection has dropped the dead replicas; the members are ${replicas}`,
      });
    run.note("deaths", 1);
  }
}

function isReady({ isPaused, runtime }: Replica): boolean {
  return runtime?.availability === "ready" && !isPaused;
}
