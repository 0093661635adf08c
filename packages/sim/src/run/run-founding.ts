// Runs the protocol with which replicas form a cluster, with crashes, pauses, lost volumes and partitions.
//
// The cluster itself is a model: it commits while a majority of its keys run and reach each other, and it then admits new keys.
// One founder keeps its volume once it has stored a genesis. If all founders lose theirs, no protocol can tell that a cluster existed.
import { Founding, type FoundingReport, type FoundingState, type FoundingStep } from "@quorate/engine";
import { createRng, type Rng } from "../rng.ts";
import { Events } from "../world/events.ts";

export interface FoundingOutcome {
  readonly verdict: "held" | "safety" | "liveness";
  readonly reasons: readonly string[];
  readonly counts: Readonly<Record<string, number>>;
}

const FAULTS_END_MS = 3_000;
const END_MS = 6_000;
const ROUND_MS = 50;
const TIMEOUT_MS = 400;
const FAULTS = ["crash", "lose", "lose-all", "partition", "heal", "heal"] as const;

interface Replica {
  readonly name: string;
  /** The key and the state are on the volume. */
  key: string;
  state: FoundingState;
  /** Undefined while the process does not run. */
  process: Founding | undefined;
  /** Replicas reach each other if they have the same side. */
  side: number;
  /** Its setting: a new cluster starts with a backup. */
  restores: boolean;
}

export function runFounding(seed: number): FoundingOutcome {
  return new FoundingRun(createRng(seed)).run();
}

class FoundingRun {
  readonly #rng: Rng;
  readonly #events = new Events();
  readonly #founders: readonly string[];
  readonly #replicas: readonly Replica[];
  readonly #keeper: Replica;
  readonly #faults: readonly (typeof FAULTS)[number][];
  /** The probability that a volume is lost soon after a write. */
  readonly #aim: number;
  /** The present keys of each cluster, by member name. */
  readonly #clusters = new Map<string, Map<string, string>>();
  readonly #committed = new Set<string>();
  readonly #counts: Record<string, number> = {};
  /** The clusters that have started without a backup. */
  readonly #empty = new Set<string>();
  #volumes = 0;

  constructor(rng: Rng) {
    this.#rng = rng;
    const founders = rng.pick([1, 2, 3, 3, 3, 3, 4, 5]);
    const names = Array.from({ length: founders + rng.pick([0, 0, 1, 2]) }, (_, index) => `r${index + 1}`);
    this.#founders = names.slice(0, founders);
    // Until the faults end, some replicas may lack the backup.
    const share = rng.chance(0.1) ? 0.7 : 0;
    this.#replicas = names.map((name) => {
      return { name, ...this.#emptyVolume(), process: undefined, side: 0, restores: rng.chance(share) };
    });
    this.#keeper = this.#replicas[rng.integer(founders)]!;
    this.#faults = rng.chance(0.5) ? FAULTS : FAULTS.filter((fault) => fault !== "lose-all");
    this.#aim = rng.pick([0, 0.1, 0.4]);
  }

  run(): FoundingOutcome {
    const [events, rng] = [this.#events, this.#rng];
    for (const replica of this.#replicas) events.after(rng.exponential(100), () => this.#start(replica));
    const meanMs = rng.pick([50, 200, 600]);
    for (let at = 0; (at += rng.exponential(meanMs)) < FAULTS_END_MS; ) events.at(at, () => this.#strike());
    events.at(FAULTS_END_MS, () => {
      const restores = this.#hasBackup;
      for (const replica of this.#replicas) {
        if (restores && !replica.restores) Object.assign(replica, { restores, process: undefined });
        replica.side = 0;
        this.#start(replica);
      }
    });
    for (let at = 0; at < END_MS; at += ROUND_MS) events.at(at, () => this.#commit());
    events.runUntil(END_MS, () => this.#committed.size > 1);
    return { ...this.#verdict(), counts: this.#counts };
  }

  get #hasBackup(): boolean {
    return this.#replicas.some(({ name, restores }) => restores && this.#founders.includes(name));
  }

  #verdict(): Omit<FoundingOutcome, "counts"> {
    if (this.#committed.size > 1)
      return { verdict: "safety", reasons: [`two clusters have committed: ${[...this.#committed].join(" and ")}`] };
    if (this.#hasBackup && [...this.#committed].some((cluster) => this.#empty.has(cluster)))
      return { verdict: "safety", reasons: ["an empty cluster has committed, although a founder has a backup"] };
    const states = this.#replicas.map(({ state }) => (state.phase === "formed" ? state.cluster : state.phase));
    if (new Set(states).size > 1 || !this.#clusters.has(states[0]!))
      return { verdict: "liveness", reasons: [`the replicas have not formed one cluster: ${states.join(", ")}`] };
    const keys = this.#clusters.get(states[0]!)!;
    this.#count(
      this.#replicas.every(({ key, name }) => keys.get(name) === key) ? "complete" : "quorum of volumes lost",
    );
    return { verdict: "held", reasons: [] };
  }

  #emptyVolume(): Pick<Replica, "key" | "state"> {
    return { key: `key${++this.#volumes}`, state: { phase: "new" } };
  }

  #strike(): void {
    const rng = this.#rng;
    const fault = rng.pick(this.#faults);
    if (fault === "crash" || fault === "lose") this.#stop(rng.pick(this.#replicas), fault === "lose");
    else if (fault === "lose-all") this.#loseAll();
    else for (const replica of this.#replicas) replica.side = fault === "heal" ? 0 : rng.integer(2);
    if (fault === "partition") this.#count("partitions");
  }

  /** The founder that keeps its volume is cut off from the others. */
  #loseAll(): void {
    for (const replica of this.#replicas) {
      replica.side = replica === this.#keeper ? 1 : 0;
      this.#stop(replica, true);
    }
  }

  #stop(replica: Replica, losesVolume: boolean): void {
    if (this.#events.now >= FAULTS_END_MS) return;
    const isLost = losesVolume && (replica !== this.#keeper || replica.state.phase === "new");
    this.#count(isLost ? "lost volumes" : "crashes");
    replica.process = undefined;
    if (isLost) Object.assign(replica, this.#emptyVolume());
    this.#events.after(this.#rng.exponential(this.#rng.pick([5, 5, 200, 1_000])), () => this.#start(replica));
  }

  #start(replica: Replica): void {
    if (replica.process !== undefined) return;
    const { key, name, restores, state } = replica;
    replica.process = new Founding({ name, key, founders: this.#founders, restores, pinned: undefined }, state);
    this.#ask(replica, replica.process);
  }

  /** Calls `action` after a delay, unless the process has ended. Long delays stand for pauses and slow networks. */
  #later(replica: Replica, process: Founding, action: () => void, ms: number = this.#delay()): void {
    this.#events.after(ms, () => {
      if (replica.process === process) action();
    });
  }

  #delay(): number {
    return this.#rng.exponential(this.#events.now < FAULTS_END_MS && this.#rng.chance(0.2) ? 150 : 3);
  }

  #ask(replica: Replica, process: Founding): void {
    if (replica.state.phase === "formed") return;
    const asked = process.beginRound();
    const answers: FoundingReport[] = [];
    let open = asked.length;
    const end = (): void => {
      if (open < 0) return;
      open = -1;
      this.#take(replica, process, process.endRound(answers));
    };
    const { report } = process;
    for (const other of this.#replicas.filter(({ name }) => asked.includes(name)))
      this.#events.after(this.#delay(), () => {
        const isReached = other.side === replica.side;
        // A partition drops the request, or refuses the connection.
        if (!isReached && this.#rng.chance(0.3)) return;
        const answer = isReached ? other.process?.answer(report) : undefined;
        this.#later(replica, process, () => {
          if (open < 0) return;
          if (answer !== undefined) answers.push(answer);
          if (--open === 0) end();
        });
      });
    this.#later(replica, process, end, open === 0 ? 0 : TIMEOUT_MS);
  }

  #take(replica: Replica, process: Founding, step: FoundingStep): void {
    const next = (): void => this.#later(replica, process, () => this.#ask(replica, process), ROUND_MS);
    if (step.kind === "wait") {
      next();
      return;
    }
    this.#later(replica, process, () => {
      replica.state = this.#stateAfter(replica, step);
      this.#count(step.kind);
      if (this.#rng.chance(this.#aim)) this.#events.after(this.#rng.exponential(60), () => this.#stop(replica, true));
      this.#later(replica, process, () => {
        process.stored(replica.state);
        next();
      });
    });
  }

  #stateAfter({ restores, state }: Replica, step: Exclude<FoundingStep, { readonly kind: "wait" }>): FoundingState {
    if (step.kind === "adopt") return { phase: step.from.phase, cluster: step.from.cluster };
    if (step.kind === "form") return state.phase === "new" ? state : { ...state, phase: "formed" };
    const cluster = `cluster${this.#clusters.size + 1}`;
    this.#clusters.set(cluster, new Map(step.members.map(({ key, name }) => [name, key])));
    if (restores) this.#count("restores");
    else this.#empty.add(cluster);
    return { phase: "proposed", cluster };
  }

  #commit(): void {
    for (const [cluster, keys] of this.#clusters)
      for (const side of [0, 1]) {
        const running = this.#replicas.filter(
          (one) => one.process && one.side === side && one.state.phase === "formed" && one.state.cluster === cluster,
        );
        if (2 * running.filter(({ key, name }) => keys.get(name) === key).length <= keys.size) continue;
        this.#committed.add(cluster);
        for (const { key, name } of running) {
          if (keys.get(name) !== key) this.#count(keys.has(name) ? "replacements" : "added members");
          keys.set(name, key);
        }
      }
  }

  #count(name: string): void {
    this.#counts[name] = (this.#counts[name] ?? 0) + 1;
  }
}
