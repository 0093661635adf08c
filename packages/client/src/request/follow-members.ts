// Keeps the replicas of a client equal to the members of the cluster.
//
// Each response names the epoch of its replica. The client reads the members when that epoch is new, when a replica fails,
// and at long intervals. It uses a new URL only after a replica of the same cluster has answered there.
import type { MembersReport } from "../base/api.ts";
import { Deadline, monotonic } from "../base/clock.ts";
import type { Http } from "./http.ts";
import { newReplica, type Replica } from "./replicas.ts";

/** While a member is missing, the interval doubles from the shortest to the longest. */
const INTERVAL_MS_MIN = 250;
const INTERVAL_MS_MAX = 30_000;

export function followMembers(http: Http, closed: AbortSignal): void {
  const { replicas } = http;
  /** The number of the member at each URL that the cluster has named. Other URLs may be those of proxies. */
  const numbers = new Map<string, number>();
  let known: MembersReport | undefined;
  let seenEpoch = -1;
  let intervalMs = INTERVAL_MS_MIN;
  let dueAt = Number.POSITIVE_INFINITY;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let running = Promise.resolve();

  const read = async (replica: Replica): Promise<MembersReport | undefined> => {
    const report = (await http.probe(replica, "/v1/members", new Deadline(http.attemptMs, closed))) as MembersReport;
    return Array.isArray(report?.members) && report.cluster === (known ?? report).cluster ? report : undefined;
  };

  /** Returns whether the client has all members now. */
  const refresh = async (): Promise<boolean> => {
    let report: MembersReport | undefined;
    for (const replica of new Set([...replicas.ready(), ...replicas.all])) {
      const answer = await read(replica);
      if (answer === undefined || answer.epoch < (report ?? known ?? answer).epoch) continue;
      report = answer;
      // A removed replica does not know the URLs of the members.
      if (answer.epoch >= seenEpoch && answer.members.some(({ self }) => self)) break;
    }
    if (report === undefined) return false;
    // One Byzantine replica must not decide where the credentials go.
    if (report.fault.byzantine > 0) return true;
    const { members } = (known = report);
    // Credentials that were sent with TLS are never sent without.
    const scheme = replicas.all.every(({ url }) => url.startsWith("https:")) ? "https:" : "http";
    const learned = members.map(async ({ number, url }) => {
      if (!url?.startsWith(scheme)) return false;
      const replica = replicas.all.find((other) => other.url === url);
      if (replica === undefined && (await read(newReplica(url))) === undefined) return false;
      if (replica === undefined) replicas.add(url);
      numbers.set(url, number);
      return true;
    });
    const isComplete = (await Promise.all(learned)).every(Boolean);
    for (const [url, number] of numbers)
      if (members.every((member) => member.number !== number) && replicas.drop(url)) numbers.delete(url);
    return isComplete;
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
    schedule(0);
  };
  replicas.onFirstFailure = () => {
    if (seenEpoch >= 0) schedule(INTERVAL_MS_MIN);
  };
}
