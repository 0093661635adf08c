// Records the events in the cluster since this replica started, by comparing its successive statuses.
import type { ClusterEvent, StatusReport } from "@quorate/client/api";
import type { Stats } from "@quorate/machine";

const EVENTS_MAX = 200;
/** Ordinary users can flush, so their events must not push out the others. */
const FLUSHES_MAX = 20;
const SKIP_AGE_MS_MAX = 3_600_000;
/**
 * The time after a start during which a member or a quorum that was never reachable does not count as lost, because links need a
 * moment to come up.
 */
const STARTING_SECONDS = 30;
/** The key under which `#reachable`, a map by member number, stores whether a quorum is reachable. No member has this number. */
const QUORUM = -1;

export class Events {
  readonly #events: ClusterEvent[] = [];
  /**
   * Whether each member was reachable at the last observation of the status, by member number. The entry with the key `QUORUM`
   * says whether a quorum was reachable.
   */
  #reachable = new Map<number, boolean>();
  /**
   * The newest epoch, feature level and member names that this replica has seen. Undefined until the replica was first ready.
   * Before that it is still catching up, and the changes that it sees are old and must not be reported as events.
   */
  #known: { readonly epoch: number; readonly level: number; readonly names: readonly string[] } | undefined;

  #lastSkip: string | undefined;
  #data: { readonly flushes: number; readonly isImporting: boolean } | undefined;

  constructor(startedAt: number) {
    this.#events.push({ time: startedAt, kind: "started" });
  }

  /** Returns the events after this Unix time in milliseconds, oldest first. */
  after(time: number): readonly ClusterEvent[] {
    return this.#events.filter((event) => event.time > time);
  }

  observe(status: StatusReport, time: number): void {
    if (status.role === "member") this.#observeLinks(status, time);
    if (status.ready || this.#known !== undefined) this.#observeChanges(status, time);
    this.#events.splice(0, this.#events.length - EVENTS_MAX);
  }

  /**
   * Records the last skip in the state, if it is new. A skip follows a restart, so it counts even if this process has not seen it
   * happen, unless it is older than `SKIP_AGE_MS_MAX`.
   */
  observeSkip(last: Stats["skips"]["last"], time: number): void {
    if (last === undefined || last.name === this.#lastSkip) return;
    this.#lastSkip = last.name;
    if (time - last.time < SKIP_AGE_MS_MAX) this.#events.push({ time, kind: "work-skipped", name: last.name });
  }

  /** Records flushes and changes of import mode. The replica must be ready, because it would otherwise show old states. */
  observeData({ isImporting, lastFlush }: Pick<Stats, "isImporting" | "lastFlush">, time: number): void {
    const now = { flushes: lastFlush?.number ?? 0, isImporting };
    const before = this.#data ?? now;
    this.#data = now;
    if (isImporting !== before.isImporting)
      this.#events.push({ time, kind: isImporting ? "import-began" : "import-ended" });
    const count = now.flushes - before.flushes;
    if (lastFlush !== undefined && count > 0)
      this.#events.push({ time, kind: "flush", command: lastFlush.command, commit: lastFlush.commit, count });
    const flushes = this.#events.filter(({ kind }) => kind === "flush");
    if (flushes.length > FLUSHES_MAX) this.#events.splice(this.#events.indexOf(flushes[0]!), 1);
  }

  #observeLinks({ members, quorum, replica }: StatusReport, time: number): void {
    const before = this.#reachable;
    this.#reachable = new Map();
    const hasChanged = (id: number, isReachable: boolean): boolean => {
      if (!isReachable && !before.has(id) && replica.uptimeSeconds < STARTING_SECONDS) return false;
      this.#reachable.set(id, isReachable);
      return isReachable !== (before.get(id) ?? true);
    };
    for (const { name, number, self, up } of members)
      if (hasChanged(number, self || up)) this.#events.push({ time, kind: up ? "member-up" : "member-down", name });
    if (hasChanged(QUORUM, quorum.reached))
      this.#events.push({ time, kind: quorum.reached ? "quorum-regained" : "quorum-lost" });
  }

  #observeChanges({ epoch, level: { current: level }, members }: StatusReport, time: number): void {
    const names = members.map(({ name }) => name);
    const known = this.#known ?? { epoch, level, names };
    if (epoch > known.epoch) {
      const added = names.filter((name) => !known.names.includes(name));
      const removed = known.names.filter((name) => !names.includes(name));
      this.#events.push({ time, kind: "epoch", epoch, added, removed });
    }
    if (level > known.level) this.#events.push({ time, kind: "level", level });
    // A replica that rebuilds its state passes through old levels and epochs again.
    this.#known = { ...(epoch > known.epoch ? { epoch, names } : known), level: Math.max(level, known.level) };
  }
}
