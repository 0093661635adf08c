// Reads the number of Byzantine replicas that the cluster tolerates (f) from the status of the replicas.
//
// Byzantine replicas answer too. Therefore f is accepted only if a majority of all given replicas reports it, or if more
// than f replicas report the highest value. This does not help if all reachable replicas are Byzantine: then the caller
// must pass the number to `connect`.
import type { StatusReport } from "../base/api.ts";
import { Deadline } from "../base/clock.ts";
import { QuorateError, RejectedError } from "../base/errors.ts";
import { messageOf } from "./answers.ts";
import type { Http } from "./http.ts";
import { isTemporary } from "./temporary.ts";

/**
 * The client starts no new attempt to ask the replicas if less than this time is left before the deadline. Otherwise the deadline
 * would interrupt that attempt, and the caller would get a plain timeout instead of the reasons why the replicas have failed.
 */
const MARGIN_MS = 200;

export async function discoverFaults(http: Http, deadline: Deadline): Promise<number> {
  let reasons = "no replica was tried";
  let contradiction: QuorateError | undefined;
  while (!deadline.isOver) {
    const attempt = new Deadline(Math.min(http.attemptMs, deadline.remainingMs), deadline.signal);
    const answers = await requestStatus(http, attempt);
    const reported = answers.flatMap(({ faults }) => (faults === undefined ? [] : [faults]));
    const faults = acceptedFaults(reported, http.replicas.all.length);
    if (faults !== undefined) return faults;
    // A replica that is still starting may resolve the contradiction in the next attempt.
    contradiction = reported.length > 0 ? contradictionError(answers) : undefined;
    const refusal = answers.find((answer) => answer.refusal !== undefined)?.refusal;
    if (refusal !== undefined)
      throw new RejectedError(refusal.code, `the replicas refuse to report their status: ${refusal.text}`);
    reasons = answers.map(({ url, reason }) => `${url}: ${reason}`).join("; ");
    if (deadline.remainingMs < MARGIN_MS) break;
    await http.replicas.pause(deadline);
  }
  if (contradiction !== undefined) throw contradiction;
  throw new RejectedError(
    "UNAVAILABLE",
    `nothing was sent: no replica reported its status in time (${reasons}). Check the URLs and that the replicas run. ` +
      "For browsers, http.origins must contain the origin of the page",
  );
}

interface StatusAnswer {
  readonly url: string;
  readonly faults?: number;
  readonly refusal?: { readonly code: string; readonly text: string };
  readonly reason?: string;
}

/**
 * Asks all replicas how many Byzantine replicas the cluster tolerates. Resolves with their answers when all have answered, or as
 * soon as a majority reports the same number.
 */
function requestStatus(http: Http, deadline: Deadline): Promise<readonly StatusAnswer[]> {
  const { all } = http.replicas;
  const answers: StatusAnswer[] = [];
  return new Promise((resolve) => {
    for (const replica of all) {
      const { url } = replica;
      void http.request(replica, { method: "GET", path: "/v1/status" }, deadline).then((exchange) => {
        const answer =
          exchange.kind === "response" ? { url, ...readStatus(exchange.body) } : { url, reason: exchange.reason };
        answers.push(answer);
        const { faults }: StatusAnswer = answer;
        const equal = faults === undefined ? 0 : answers.filter((other) => other.faults === faults).length;
        if (answers.length === all.length || 2 * equal > all.length) resolve([...answers]);
      });
    }
  });
}

function readStatus(body: unknown): Omit<StatusAnswer, "url"> {
  const { cluster, code } = (body ?? {}) as Partial<StatusReport> & { code?: unknown };
  const faults = cluster?.fault?.byzantine;
  if (typeof faults === "number" && Number.isSafeInteger(faults) && faults >= 0) return { faults };
  if (typeof code === "string" && !isTemporary({ code }))
    return { refusal: { code, text: `${code} ${messageOf(body as Record<string, unknown>, code)}` } };
  return { reason: "the answer is not a status" };
}

function acceptedFaults(reported: readonly number[], replicas: number): number | undefined {
  const countOf = (faults: number): number => reported.filter((other) => other === faults).length;
  const majority = reported.find((faults) => 2 * countOf(faults) > replicas);
  if (majority !== undefined || reported.length === 0) return majority;
  const highest = Math.max(...reported);
  return countOf(highest) > highest ? highest : undefined;
}

function contradictionError(answers: readonly StatusAnswer[]): QuorateError {
  const reported = answers.flatMap(({ url, faults }) => (faults === undefined ? [] : [`${url}: ${faults}`]));
  return new QuorateError(
    "USAGE",
    `the replicas report different numbers of tolerated Byzantine replicas (${reported.join(", ")}): pass more URLs, or ` +
      "the number: connect(urls, { byzantine: … })",
  );
}
