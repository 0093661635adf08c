// How replicas with empty volumes agree on one genesis. A replica asks all founders in rounds, and takes one step after each round.
//
//   new ──the first founder has a proposal──► proposed ──all founders have it──► formed
//   new or proposed ──a founder has formed──► formed
//
// Only a replica that has formed may run. So every founder has stored the genesis before the first commit, and a second cluster
// forms only if every founder has lost its volume.

export type FoundingState =
  | { readonly phase: "new" }
  | { readonly phase: "proposed" | "formed"; readonly cluster: string };

/** What a replica tells about itself, in a request and in an answer. */
export type FoundingReport = FoundingState & {
  readonly name: string;
  /** The public key. It is lost with the volume, so it tells two volumes of one name apart. */
  readonly key: string;
  readonly founders: readonly string[];
  /** Whether a new cluster must start with a backup. */
  readonly restores: boolean;
};

export interface FoundingOptions extends Pick<FoundingReport, "name" | "key" | "founders" | "restores"> {
  /** The only cluster that this replica may belong to. With it, the replica proposes none. */
  readonly pinned: string | undefined;
}

export type FoundingWait =
  /** These founders have not answered, or lack the proposal. */
  | { readonly why: "missing"; readonly names: readonly string[] }
  /** These founders have another list of founders. */
  | { readonly why: "other-founders"; readonly names: readonly string[] }
  /** Only these founders have a backup to start with. */
  | { readonly why: "other-backup"; readonly names: readonly string[] }
  /** The replicas belong to different clusters. */
  | { readonly why: "other-cluster"; readonly reports: readonly FoundingReport[] }
  /** No founder runs a cluster that this replica may join, and this replica is not the one that proposes. */
  | { readonly why: "no-cluster" };

/** After each step but `wait`, make the new state durable and call `stored`. */
export type FoundingStep =
  | ({ readonly kind: "wait" } & FoundingWait)
  /** Create a genesis with these members. */
  | { readonly kind: "propose"; readonly members: readonly FoundingReport[] }
  /** Take the genesis and the phase of this founder. */
  | { readonly kind: "adopt"; readonly from: Holder }
  | { readonly kind: "form" };

type Holder = Extract<FoundingReport, { readonly cluster: string }>;

const isHolder = (report: FoundingReport): report is Holder => report.phase !== "new";

export class Founding {
  readonly #options: FoundingOptions;
  /** Sorted. The first one proposes. */
  readonly #founders: readonly string[];
  #state: FoundingState;
  #isWriting = false;
  /** The keys with which the first founder has asked in this round. */
  readonly #askers = new Set<string>();

  constructor(options: FoundingOptions, state: FoundingState) {
    this.#options = options;
    this.#founders = options.founders.toSorted();
    this.#state = state;
  }

  get report(): FoundingReport {
    const { key, name, restores } = this.#options;
    return { ...this.#state, name, key, founders: this.#founders, restores };
  }

  /** Undefined during a write: the old state is not true any more, and the new one is not durable yet. */
  answer(asker: Pick<FoundingReport, "name" | "key">): FoundingReport | undefined {
    if (this.#isWriting) return undefined;
    if (asker.name === this.#founders[0]) this.#askers.add(asker.key);
    return this.report;
  }

  /** Returns the founders to ask. */
  beginRound(): readonly string[] {
    this.#askers.clear();
    return this.#founders.filter((name) => name !== this.#options.name);
  }

  /** `answers` are those to the requests of this round, at most one from each founder. */
  endRound(answers: readonly FoundingReport[]): FoundingStep {
    const step = this.#nextStep(answers);
    this.#isWriting = step.kind !== "wait";
    return step;
  }

  stored(state: FoundingState): void {
    this.#state = state;
    this.#isWriting = false;
  }

  /** A majority is not enough: two lost volumes and a partition would create a second, empty cluster. */
  areEnough(reports: readonly FoundingReport[]): boolean {
    return reports.length === this.#founders.length;
  }

  /** Only the first founder makes the genesis. If it alone lacked the backup, the cluster would start empty. */
  agreeOnBackup(reports: readonly FoundingReport[]): boolean {
    return reports.every(({ restores }) => restores === this.#options.restores);
  }

  /** The first founder may have lost its volume after this answer. Its successor then relies on the report that this replica is new. */
  isCurrent(first: FoundingReport): boolean {
    return [...this.#askers].every((key) => key === first.key);
  }

  #nextStep(answers: readonly FoundingReport[]): FoundingStep {
    const { pinned } = this.#options;
    const own = this.report;
    const all = [own, ...answers];
    const holders = all.filter(isHolder);
    const eligible = holders.filter(({ cluster }) => cluster === (pinned ?? holders[0]!.cluster));
    if (pinned === undefined ? eligible.length < holders.length : eligible.length === 0 && holders.length > 0)
      return { kind: "wait", why: "other-cluster", reports: holders };
    const formed = eligible.find(({ phase }) => phase === "formed");
    if (formed !== undefined) return own.phase === "new" ? { kind: "adopt", from: formed } : { kind: "form" };
    if (!this.#founders.includes(own.name)) return { kind: "wait", why: "no-cluster" };
    const strangers = answers.filter(({ founders }) => String(founders) !== String(this.#founders));
    if (strangers.length > 0) return { kind: "wait", why: "other-founders", names: strangers.map(({ name }) => name) };
    if (own.phase === "new") return this.#firstStep(all, eligible);
    return this.areEnough(eligible) ? { kind: "form" } : this.#waitFor(eligible);
  }

  #firstStep(all: readonly FoundingReport[], holders: readonly Holder[]): FoundingStep {
    const { name, pinned } = this.#options;
    const isFirst = name === this.#founders[0];
    // The first founder finds the proposal of its lost volume at the others. They take a proposal only from it.
    const from = holders.find((holder) => isFirst || (holder.name === this.#founders[0] && this.isCurrent(holder)));
    if (from !== undefined) return { kind: "adopt", from };
    if (!this.areEnough(all)) return this.#waitFor(all);
    if (!this.agreeOnBackup(all))
      return { kind: "wait", why: "other-backup", names: all.flatMap((one) => (one.restores ? one.name : [])).sort() };
    if (!isFirst || pinned !== undefined) return { kind: "wait", why: "no-cluster" };
    return { kind: "propose", members: this.#founders.flatMap((one) => all.filter((report) => report.name === one)) };
  }

  #waitFor(present: readonly FoundingReport[]): FoundingStep {
    const names = this.#founders.filter((name) => present.every((report) => report.name !== name));
    return { kind: "wait", why: "missing", names };
  }
}
