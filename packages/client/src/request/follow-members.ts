// Keeps the replicas of a client equal to the members of the cluster, and its Byzantine bound equal to theirs.
//
// Each response names the epoch of its replica. The client reads the members when that epoch is new, when a replica fails,
// and at long intervals. It uses a new URL only after a replica of the same cluster has answered there.
//
// The members, the bound and each URL count like any other result: if f + 1 replicas report them. epoch certificates would not
// suffice, because they name no URL.
import type { MembersReport } from "../base/api.ts";
import { monotonic } from "../base/clock.ts";
import type { Http } from "./http.ts";
import { newReplica, type Replica } from "./replicas.ts";

/** While a member is missing, the interval doubles from the shortest to the longest. */
const INTERVAL_MS_MIN = 250;
const INTERVAL_MS_MAX = 30_000;

export interface Following {
  /** Whether the client takes the URLs of a cluster with this bound. */
  takesUrls(faults: number): boolean;
  /** The number of Byzantine replicas that the client tolerates now. */
  faults(): number;
  /** Called with the bound of the cluster. `isMoved`: the URLs have changed. */
  update(faults: number, isMoved: boolean): void;
}

const textOf = ({ cluster, epoch, fault, members }: MembersReport): string =>
  JSON.stringify([cluster, epoch, fault.byzantine, members.map((member) => member.number)]);

/** Checks each field that this module uses. The conversion of another JSON value to a number or a string can throw. */
const isReport = (report: MembersReport | undefined): boolean =>
  typeof report?.cluster === "string" &&
  Number.isSafeInteger(report.epoch) &&
  Number.isSafeInteger(report.fault?.byzantine) &&
  Array.isArray(report.members) &&
  report.members.every((member) => Number.isSafeInteger(member?.number) && typeof (member.url ?? "") === "string");

export function followMembers(http: Http, closed: AbortSignal, following: Following): void {
  const { replicas } = http;
  /** The number of the member at each URL that the cluster has named. Other URLs may be those of proxies. */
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

  /** The equal reports that count. One replica of a cluster in crash mode must not hide that the others have left that mode. */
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

  /** Returns whether the client has all members now. */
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
