// The requests that clients send to shared keys, and their history. All written values differ.
//
// A register can hide a lost write behind the next one. A list cannot, because the last read returns all its elements.
import { HistoryRecorder, type ProcessName, type Rng, type Value } from "@quorate/sim";
import type { Failure } from "./failure.ts";
import type { Journal } from "./journal.ts";

/**
 * The kind of a key that the soak's clients share. A `register` holds one value, and a `list` is appended to. An `etcd` key also
 * holds one value, but is accessed only through the etcd API.
 */
export type KeyKind = "register" | "list" | "etcd";

export type Request =
  | { readonly f: "read"; readonly key: string; readonly value: null }
  | { readonly f: "write" | "append"; readonly key: string; readonly value: string }
  | { readonly f: "cas"; readonly key: string; readonly value: readonly [expected: string, next: string] };

export interface KeyClient {
  /**
   * The name of the replica that this client uses. It serves only as a label on the client's requests in the history for the
   * linearizability checker.
   */
  readonly place: string;
  /**
   * Sends a request. Resolves with the value of a read, or with false if the comparison of a `cas` has failed. Rejects with a
   * `Failure` if the request has no result.
   */
  send(request: Request): Promise<Value>;
  close(): void;
}

/**
 * The number of requests after which the clients move on to the next key, because the linearizability checker needs short
 * histories.
 */
const REQUESTS_PER_KEY = 200;

export class KeyHistory {
  readonly recorder = new HistoryRecorder();
  /**
   * The ids, in the recorded history, of the compare-and-set requests that found a different value than expected. They are listed
   * separately because the history records them as failed, just like requests that the cluster rejected.
   */
  readonly mismatches = new Set<ProcessName>();
  readonly #journal: Journal;
  readonly #counts: Record<KeyKind, number> = { register: 0, list: 0, etcd: 0 };
  /** A recent value of each key. A compare-and-set uses it as its expected value, so that it has a good chance to succeed. */
  readonly #recent = new Map<string, string>();
  #processes = 0;

  constructor(journal: Journal) {
    this.#journal = journal;
  }

  keys(kind: KeyKind): readonly string[] {
    return Array.from({ length: Math.ceil(this.#counts[kind] / REQUESTS_PER_KEY) }, (_, at) => `${kind}:${at}`);
  }

  next(kind: KeyKind, rng: Rng): Request {
    const count = this.#counts[kind]++;
    const newest = Math.floor(count / REQUESTS_PER_KEY);
    const key = `${kind}:${newest}`;
    const value = `v${count}`;
    // Old keys have been through more faults.
    if (rng.chance(0.1)) return { f: "read", key: `${kind}:${rng.integer(newest + 1)}`, value: null };
    if (rng.chance(0.4)) return { f: "read", key, value: null };
    if (kind === "list") return { f: "append", key, value };
    const expected = this.#recent.get(key);
    if (expected === undefined || rng.chance(0.5)) return { f: "write", key, value };
    return { f: "cas", key, value: [expected, value] };
  }

  /**
   * Sends a request through `client`, and records the request and its outcome in the history for the linearizability checker.
   * Resolves with the failure, if there is one.
   */
  async send(workload: string, client: KeyClient, request: Request): Promise<Failure | undefined> {
    // A request with an unknown outcome stays open, so each request has a process of its own.
    const process = `${workload} at ${client.place} #${this.#processes++}`;
    this.recorder.invoke({ process, ...request, time: Date.now() });
    const result = await this.#journal.attempt(workload, () => client.send(request));
    const end = { process, time: Date.now() };
    if (result.type !== "ok") {
      this.recorder.complete({ ...end, type: result.type });
      return result;
    }
    if (request.f === "read") this.recorder.complete({ ...end, type: "ok", value: result.value });
    else this.recorder.complete({ ...end, type: result.value === false ? "fail" : "ok" });
    if (result.value === false) this.mismatches.add(process);
    const seen = request.f === "read" ? result.value : request.f === "cas" ? request.value[1] : request.value;
    if (typeof seen === "string" && result.value !== false) this.#recent.set(request.key, seen);
    return undefined;
  }
}
