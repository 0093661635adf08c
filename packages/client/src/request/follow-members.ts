// Keeps the replicas of a client equal to the members of the cluster, and keeps the client's Byzantine bound f equal to the
// cluster's.
//
// Each response names the epoch of its replica. The client reads the members when that epoch is new, when a replica fails, and at
// long intervals. It uses a new URL only after a replica of the same cluster has answered there.
//
// Like any other result, the members, the bound and each URL count only if f + 1 replicas report them. Epoch certificates would
// not suffice, because they name no URL.
import type { MembersReport } from "../base/api.ts";
import { monotonic } from "../base/clock.ts";
import type { Http } from "./http.ts";
import { newReplica, type Replica } from "./replicas.ts";

/**
 * The shortest interval between two reads of the cluster's member list. While the client lacks the URL of a member, it reads the
 * list again, and doubles the interval each time up to `INTERVAL_MS_MAX`.
 */
const INTERVAL_MS_MIN = 250;
const INTERVAL_MS_MAX = 30_000;

export interface Following {
  /**
   * Whether the client should use the URLs that the cluster reports for its members, given that the cluster tolerates `faults`
   * Byzantine replicas.
   */
  takesUrls(faults: number): boolean;
  /** The number of Byzantine replicas that the client tolerates now. */
  faults(): number;
  /**
   * Called after each read of the members, with the number of Byzantine replicas that the cluster tolerates. `isMoved` is true if
   * the client's URLs have changed.
   */
  update(faults: number, isMoved: boolean): void;
}

const textOf = ({ cluster, epoch, fault, members }: MembersReport): string =>
  JSON.stringify([cluster, epoch, fault.byzantine, members.map((member) => member.number)]);

/**
 * Whether a replica's member list has the right type in each field that this module uses. A Byzantine replica can send any JSON,
 * and converting an unexpected value to a number or a string can throw.
 */
const isReport = (report: MembersReport | undefined): boolean =>
  typeof report?.cluster === "string" &&
  Number.isSafeInteger(report.epoch) &&
  Number.isSafeInteger(report.fault?.byzantine) &&
  Array.isArray(report.members) &&
  report.members.every((member) => Number.isSafeInteger(member?.number) && typeof (member.url ?? "") === "string");

export function followMembers(http: Http, closed: AbortSignal, following: Following): void {
  const { replicas } = http;
  /**
   * The member number for each URL that the cluster has reported for a member. A URL of the client that is not in this map may be
   * that of a proxy.
   */
  const numbers = new Map<string, number>();
  let known: MembersReport | undefined;
  let seenEpoch = -1;
  let intervalMs = INTERVAL_MS_MIN;
  let dueAt = Number.POSITIVE_INFINITY;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let running = Promise.resolve();

  const read = async (replica: Replica): Promise<MembersReport[]> => {
    const report = (await http.probe(replica, "/v1/members", closed)) as MembersReport;
    return isReport(report) && report.cluster === (known ?? report).cluster ? [report] : [];
  };

  /**
   * Finds a member list that enough replicas have reported to trust it, and returns those equal reports, or undefined. If several
   * lists qualify, the one that tolerates the most Byzantine replicas wins. Otherwise a single replica that still claims crash
   * mode could hide that the cluster has changed to Byzantine mode.
   */
  const agreed = (reports: readonly MembersReport[]): readonly MembersReport[] | undefined => {
    const faults = following.faults();
    // Before an epoch is known, a lower bound may be that of an old epoch, from Byzantine replicas and one that is behind.
    const doubt = (bound: number): number => (known === undefined && bound < faults ? Infinity : bound);
    return reports
      .filter(({ epoch, fault }) => fault.byzantine > faults || epoch >= (known?.epoch ?? 0))
      .sort((a, b) => b.fault.byzantine - a.fault.byzantine || b.epoch - a.epoch)
      .map((report) => reports.filter((other) => textOf(other) === textOf(report)))
      .find(
        ({ 0: report, length }) =>
          length > Math.max(faults, Math.min(doubt(report!.fault.byzantine), replicas.all.length / 2)),
      );
  };

  /**
   * Updates the client's list of replica URLs to match the members in `reports`. Returns whether it has found a usable URL for
   * every member.
   */
  const takeUrls = async (reports: readonly MembersReport[], faults: number): Promise<boolean> => {
    const { members } = reports[0]!;
    // Credentials that were sent with TLS are never sent without.
    const scheme = replicas.all.every(({ url }) => url.startsWith("https:")) ? "https:" : "http";
    const isKnown = (url: string): boolean => replicas.all.some((other) => other.url === url);
    const named = new Set<string>();
    const learned = members.map(async ({ number }, at) => {
      const urls = reports.map((report) => report.members[at]!.url);
      const url = urls.find((one) => one?.startsWith(scheme) && urls.filter((other) => other === one).length > faults);
      if (!url || (!isKnown(url) && (await read(newReplica(url))).length === 0)) return;
      named.add(url);
      numbers.set(url, number);
    });
    await Promise.all(learned);
    // Two URLs of one Byzantine replica would count twice. So the named URLs replace all others, or none.
    if (named.size <= 2 * faults && faults > 0) return false;
    for (const url of named) if (!isKnown(url)) replicas.add(url);
    for (const { url } of replicas.all) {
      const isRemoved = numbers.has(url) && members.every(({ number }) => number !== numbers.get(url));
      if ((faults > 0 ? !named.has(url) : isRemoved) && replicas.drop(url)) numbers.delete(url);
    }
    return named.size === members.length;
  };

  const refresh = async (): Promise<boolean> => {
    const before = replicas.all;
    const reports = agreed((await Promise.all(before.map(read))).flat());
    if (reports === undefined) return false;
    const { epoch, fault } = (known = reports[0]!);
    const isComplete =
      !following.takesUrls(fault.byzantine) || (await takeUrls(reports, Math.max(fault.byzantine, following.faults())));
    following.update(fault.byzantine, replicas.all !== before);
    // A Byzantine replica may name an epoch that never begins.
    const isNewest = epoch >= seenEpoch;
    if (following.faults() > 0) seenEpoch = epoch;
    return isComplete && isNewest;
  };

  const schedule = (delayMs: number): void => {
    if (closed.aborted || monotonic() + delayMs >= dueAt) return;
    dueAt = monotonic() + delayMs;
    clearTimeout(timer);
    timer = setTimeout(() => {
      running = running.then(async () => {
        dueAt = Number.POSITIVE_INFINITY;
        intervalMs = (await refresh()) ? INTERVAL_MS_MAX : Math.min(INTERVAL_MS_MAX, 2 * intervalMs);
        schedule(intervalMs);
      });
    }, delayMs);
    // In Node.js, the timer must not keep the process alive.
    (timer as { unref?(): void }).unref?.();
  };

  closed.addEventListener("abort", () => clearTimeout(timer));
  http.onEpoch = (epoch) => {
    if (epoch <= seenEpoch) return;
    seenEpoch = epoch;
    intervalMs = INTERVAL_MS_MIN;
    schedule(following.faults() > 0 ? INTERVAL_MS_MIN : 0);
  };
  replicas.onFirstFailure = () => {
    if (seenEpoch >= 0) schedule(INTERVAL_MS_MIN);
  };
}
