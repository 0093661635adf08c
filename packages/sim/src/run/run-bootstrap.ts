// Runs the protocol with which replicas form a cluster, with crashes, pauses, lost volumes and partitions.
//
// The cluster itself is a model: it commits while a majority of its keys run and reach each other, and it then admits new keys.
// One initial member keeps its volume once it has stored a genesis, because if all initial members lose their volumes, no protocol can detect
// that a cluster existed.
import { Bootstrap, type BootstrapReport, type BootstrapState, type BootstrapStep } from "@quorate/engine";
import { createRng, type Rng } from "../rng.ts";
import { Events } from "../world/events.ts";

export interface BootstrapOutcome {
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
  /** The replica's key. Like `state`, it is stored on the replica's storage volume, and is lost with that volume. */
  key: string;
  state: BootstrapState;
  /** The replica's running instance of the bootstrap protocol, or undefined while the replica is down. */
  process: Bootstrap | undefined;
  /** The replica's side of the network partition. Only replicas on the same side reach each other. */
  side: number;
  /** Whether the replica is configured to start a new cluster from a backup. */
  restores: boolean;
}

export function runBootstrap(seed: number): BootstrapOutcome {
  return new BootstrapRun(createRng(seed)).run();
}

class BootstrapRun {
  readonly #rng: Rng;
  readonly #events = new Events();
  readonly #initialMembers: readonly string[];
  readonly #replicas: readonly Replica[];
  readonly #keeper: Replica;
  readonly #faults: readonly (typeof FAULTS)[number][];
  /** The probability that a replica loses its storage volume soon after it has stored a new state of the bootstrap protocol. */
  readonly #aim: number;
  /**
   * The clusters that the replicas have proposed during the bootstrap, by the name that the simulator has given them. Each value
   * maps the names of that cluster's members to their current keys.
   */
  readonly #clusters = new Map<string, Map<string, string>>();
  readonly #committed = new Set<string>();
  readonly #counts: Record<string, number> = {};
  /**
   * The names of the clusters that the replicas have proposed to start with an empty state, and not from a backup. If an initial
   * member has a backup, the run fails if one of these clusters ever makes a commit.
   */
  readonly #empty = new Set<string>();
  #volumes = 0;

  constructor(rng: Rng) {
    this.#rng = rng;
    const initialMembers = rng.pick([1, 2, 3, 3, 3, 3, 4, 5]);
    const names = Array.from({ length: initialMembers + rng.pick([0, 0, 1, 2]) }, (_, index) => `r${index + 1}`);
    this.#initialMembers = names.slice(0, initialMembers);
    // Until the faults end, some replicas may lack the backup.
    const share = rng.chance(0.1) ? 0.7 : 0;
    this.#replicas = names.map((name) => {
      return { name, ...this.#emptyVolume(), process: undefined, side: 0, restores: rng.chance(share) };
    });
    this.#keeper = this.#replicas[rng.integer(initialMembers)]!;
    this.#faults = rng.chance(0.5) ? FAULTS : FAULTS.filter((fault) => fault !== "lose-all");
    this.#aim = rng.pick([0, 0.1, 0.4]);
  }

  run(): BootstrapOutcome {
    const events = this.#events;
    const rng = this.#rng;
    for (const replica of this.#replicas) events.after(rng.exponential(100), () => this.#start(replica));
    const meanMs = rng.pick([50, 200, 600]);
    for (let at = 0; (at += rng.exponential(meanMs)) < FAULTS_END_MS;) events.at(at, () => this.#strike());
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
    return this.#replicas.some(({ name, restores }) => restores && this.#initialMembers.includes(name));
  }

  #verdict(): Omit<BootstrapOutcome, "counts"> {
    if (this.#committed.size > 1)
      return { verdict: "safety", reasons: [`two clusters have committed: ${[...this.#committed].join(" and ")}`] };
    if (this.#hasBackup && [...this.#committed].some((cluster) => this.#empty.has(cluster)))
      return {
        verdict: "safety",
        reasons: ["an empty cluster has committed, although an initial member has a backup"],
      };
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

  /**
   * Stops all replicas and destroys their storage volumes. The exception is one chosen initial member, which keeps its volume if
   * it has already stored a genesis. That member is partitioned from the others.
   */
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
    replica.process = new Bootstrap(
      { name, key, initialMembers: this.#initialMembers, restores, pinned: undefined },
      state,
    );
    this.#ask(replica, replica.process);
  }

  /**
   * Calls `action` after a delay, unless the replica has stopped or restarted meanwhile. Long delays stand for pauses and slow
   * networks.
   */
  #later(replica: Replica, process: Bootstrap, action: () => void, ms: number = this.#delay()): void {
    this.#events.after(ms, () => {
      if (replica.process === process) action();
    });
  }

  #delay(): number {
    return this.#rng.exponential(this.#events.now < FAULTS_END_MS && this.#rng.chance(0.2) ? 150 : 3);
  }

  #ask(replica: Replica, process: Bootstrap): void {
    if (replica.state.phase === "formed") return;
    const asked = process.beginRound();
    const answers: BootstrapReport[] = [];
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

  #take(replica: Replica, process: Bootstrap, step: BootstrapStep): void {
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

  #stateAfter({ restores, state }: Replica, step: Exclude<BootstrapStep, { readonly kind: "wait" }>): BootstrapState {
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
