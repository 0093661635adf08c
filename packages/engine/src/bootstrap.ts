// How replicas with empty volumes agree on one genesis. A replica asks all initial members in rounds, and takes one step after each round.
//
//   new ──the first initial member has a proposal──► proposed ──all initial members have it──► formed
//   new or proposed ──an initial member has formed──► formed
//
// Only a replica that has formed may run. So every initial member has stored the genesis before the first commit, and a second cluster
// forms only if every initial member has lost its volume.

export type BootstrapState =
  { readonly phase: "new" } | { readonly phase: "proposed" | "formed"; readonly cluster: string };

/** A replica's description of itself during bootstrap. It is sent in requests and in answers. */
export type BootstrapReport = BootstrapState & {
  readonly name: string;
  /**
   * The replica's public key. A replica that loses its disk volume also loses its key, so the key distinguishes a replica on a
   * new volume from an earlier replica with the same name.
   */
  readonly key: string;
  readonly initialMembers: readonly string[];
  /** Whether the replica is configured to start a new cluster from a backup. */
  readonly restores: boolean;
};

export interface BootstrapOptions extends Pick<BootstrapReport, "name" | "key" | "initialMembers" | "restores"> {
  /**
   * The id of the only cluster that this replica may belong to. If it is set, the replica proposes no new cluster during the
   * bootstrap.
   */
  readonly pinned: string | undefined;
}

export type BootstrapWait =
  /** The bootstrap waits because the initial members in `names` have not answered, or do not have the proposed genesis. */
  | { readonly why: "missing"; readonly names: readonly string[] }
  /** The named initial members are configured with a different list of initial members. */
  | { readonly why: "other-members"; readonly names: readonly string[] }
  /** The initial members disagree about restoring a backup: only the named initial members have one. */
  | { readonly why: "other-backup"; readonly names: readonly string[] }
  /**
   * The bootstrap cannot continue because the replicas have the geneses of different clusters. This is also the reason if this
   * replica is restricted to one cluster (`pinned`), and none of them has the genesis of that cluster. `reports` are the reports
   * of the replicas that have a genesis.
   */
  | { readonly why: "other-cluster"; readonly reports: readonly BootstrapReport[] }
  /** No initial member runs a cluster that this replica may join, and this replica is not allowed to propose a new genesis. */
  | { readonly why: "no-cluster" };

/**
 * The action that a replica takes after it has asked all initial members for their bootstrap state. After each action except
 * `wait`, the caller must make the new state durable and call `Bootstrap.stored`.
 */
export type BootstrapStep =
  | ({ readonly kind: "wait" } & BootstrapWait)
  /** The action to create a genesis with these members, and to propose it to the other initial members. */
  | { readonly kind: "propose"; readonly members: readonly BootstrapReport[] }
  /**
   * The bootstrap step in which this replica copies the genesis of the initial member `from`, and takes over its bootstrap phase
   * (`proposed` or `formed`).
   */
  | { readonly kind: "adopt"; readonly from: Holder }
  | { readonly kind: "form" };

type Holder = Extract<BootstrapReport, { readonly cluster: string }>;

const isHolder = (report: BootstrapReport): report is Holder => report.phase !== "new";

export class Bootstrap {
  readonly #options: BootstrapOptions;
  /** The names of the initial members, sorted. The first initial member proposes the genesis. */
  readonly #initialMembers: readonly string[];
  #state: BootstrapState;
  #isWriting = false;
  /**
   * The public keys in the requests that this replica has received from the first initial member, which proposes the genesis,
   * since the last `beginRound`. This replica also sends that member a request of its own. If the key in the answer differs from
   * one of these keys, the member may have lost its disk since it answered (see `isCurrent`).
   */
  readonly #askers = new Set<string>();

  constructor(options: BootstrapOptions, state: BootstrapState) {
    this.#options = options;
    this.#initialMembers = options.initialMembers.toSorted();
    this.#state = state;
  }

  get report(): BootstrapReport {
    const { key, name, restores } = this.#options;
    return { ...this.#state, name, key, initialMembers: this.#initialMembers, restores };
  }

  /**
   * Answers another initial member's request with this replica's bootstrap report. Returns undefined while a new bootstrap state
   * is being written to disk, because the old state is no longer true, and the new state is not durable yet.
   */
  answer(asker: Pick<BootstrapReport, "name" | "key">): BootstrapReport | undefined {
    if (this.#isWriting) return undefined;
    if (asker.name === this.#initialMembers[0]) this.#askers.add(asker.key);
    return this.report;
  }

  /** Starts a round of requests, and returns the names of the initial members to ask. */
  beginRound(): readonly string[] {
    this.#askers.clear();
    return this.#initialMembers.filter((name) => name !== this.#options.name);
  }

  /**
   * Finishes a round of requests to the initial members, and returns the action to take next. `answers` are the answers to these
   * requests, at most one from each initial member.
   */
  endRound(answers: readonly BootstrapReport[]): BootstrapStep {
    const step = this.#nextStep(answers);
    this.#isWriting = step.kind !== "wait";
    return step;
  }

  stored(state: BootstrapState): void {
    this.#state = state;
    this.#isWriting = false;
  }

  /**
   * Whether the reports come from all initial members. A majority is not enough: if two of three members lost their disks and
   * were cut off from the third, they would form a second, empty cluster.
   */
  areEnough(reports: readonly BootstrapReport[]): boolean {
    return reports.length === this.#initialMembers.length;
  }

  /**
   * Whether all initial members agree on whether the cluster starts with a backup. Only the first initial member makes the genesis, so if it
   * alone lacked the backup, the cluster would start empty.
   */
  agreeOnBackup(reports: readonly BootstrapReport[]): boolean {
    return reports.every(({ restores }) => restores === this.#options.restores);
  }

  /**
   * Whether `first`, the answer of the initial member that proposes the genesis, is still current.
   *
   * It is outdated if, during this round of requests, that member has also sent this replica a request with a different public
   * key. The member may then have lost its disk, and with it its key, after it answered. In reply to that request, this replica
   * has said that it has no genesis itself. The restarted member relies on that reply, so this replica must not adopt the genesis
   * from the outdated answer.
   */
  isCurrent(first: BootstrapReport): boolean {
    return [...this.#askers].every((key) => key === first.key);
  }

  #nextStep(answers: readonly BootstrapReport[]): BootstrapStep {
    const { pinned } = this.#options;
    const own = this.report;
    const all = [own, ...answers];
    const holders = all.filter(isHolder);
    const eligible = holders.filter(({ cluster }) => cluster === (pinned ?? holders[0]!.cluster));
    if (pinned === undefined ? eligible.length < holders.length : eligible.length === 0 && holders.length > 0)
      return { kind: "wait", why: "other-cluster", reports: holders };
    const formed = eligible.find(({ phase }) => phase === "formed");
    if (formed !== undefined) return own.phase === "new" ? { kind: "adopt", from: formed } : { kind: "form" };
    if (!this.#initialMembers.includes(own.name)) return { kind: "wait", why: "no-cluster" };
    const strangers = answers.filter(({ initialMembers }) => String(initialMembers) !== String(this.#initialMembers));
    if (strangers.length > 0) return { kind: "wait", why: "other-members", names: strangers.map(({ name }) => name) };
    if (own.phase === "new") return this.#firstStep(all, eligible);
    return this.areEnough(eligible) ? { kind: "form" } : this.#waitFor(eligible);
  }

  #firstStep(all: readonly BootstrapReport[], holders: readonly Holder[]): BootstrapStep {
    const { name, pinned } = this.#options;
    const isFirst = name === this.#initialMembers[0];
    // If the first initial member has lost its volume, it recovers its proposal from the other initial members. These adopt a proposal only
    // from the first initial member.
    const from = holders.find(
      (holder) => isFirst || (holder.name === this.#initialMembers[0] && this.isCurrent(holder)),
    );
    if (from !== undefined) return { kind: "adopt", from };
    if (!this.areEnough(all)) return this.#waitFor(all);
    if (!this.agreeOnBackup(all))
      return { kind: "wait", why: "other-backup", names: all.flatMap((one) => (one.restores ? one.name : [])).sort() };
    if (!isFirst || pinned !== undefined) return { kind: "wait", why: "no-cluster" };
    return {
      kind: "propose",
      members: this.#initialMembers.flatMap((one) => all.filter((report) => report.name === one)),
    };
  }

  #waitFor(present: readonly BootstrapReport[]): BootstrapStep {
    const names = this.#initialMembers.filter((name) => present.every((report) => report.name !== name));
    return { kind: "wait", why: "missing", names };
  }
}
