// The work of a replica in a cluster with stake: it answers roll calls, and attests blocks. It signs only while it is ready, so
// never with a state that differs from that of the other members.
import type { Hex } from "@quorate/evm";
import type { Identity, RouteHost, RunningReplica } from "@quorate/server";
import { Attester, type Duty, type RawHeader, type TermReport } from "../module/stake/index.ts";
import { queryOwn } from "./query-own.ts";

/** The name under which members send each other requests for attestations of ledger blocks. */
export const PEER_SERVICE = "ledger";
const POLL_MS = 50;
/** The delay before a replica submits its `ETH.READY` or `ETH.ATTEST` command again, after the command has failed. */
const RETRY_MS = 250;
const COMMAND_MS = 5000;
const SIGNATURES_KEPT = 256;

const attesters = new WeakMap<Uint8Array, Attester>();

function attesterOf({ secret }: Identity): Attester {
  if (!attesters.has(secret)) attesters.set(secret, new Attester(secret));
  return attesters.get(secret)!;
}

const signatures = new WeakMap<RunningReplica, Map<string, Hex>>();

/**
 * Returns this replica's attestation of the ledger block `number`. Returns undefined unless the replica is ready, `term` is the
 * current term, the replica has a seat in that term, and it knows the hash of the block.
 */
export function attestOwn(replica: RunningReplica, term: unknown, number: unknown): Hex | undefined {
  const { identity } = replica;
  if (identity === undefined || !Number.isSafeInteger(number) || !replica.ready().ready) return undefined;
  const kept = signatures.get(replica) ?? new Map<string, Hex>();
  const id = `${Number(term)} ${number}`;
  if (kept.has(id)) return kept.get(id);
  const report = queryOwn<TermReport>(replica, "quorate_getTerm");
  const header = queryOwn<RawHeader>(replica, "quorate_getRawHeader", number);
  if (header === undefined || report === undefined || report.committee.term !== term) return undefined;
  const attester = attesterOf(identity);
  if (!report.committee.attesters.includes(attester.address)) return undefined;
  if (kept.size >= SIGNATURES_KEPT) kept.clear();
  kept.set(id, attester.attest(report, { term, number: number as number, blockHash: header.blockHash }));
  signatures.set(replica, kept);
  return kept.get(id);
}

export function startValidator({ instruments, logger, replica }: RouteHost): void {
  const help = "Answers to roll calls, and attestations of handovers, that this replica has submitted.";
  const duties = instruments.counter("stake_duties_total", help, ["kind", "outcome"]);
  let readIndex = -1;
  let dueAt = 0;
  const poll = (): void => {
    const { appliedIndex, identity, number } = replica;
    if (appliedIndex === readIndex || performance.now() < dueAt || !identity || !replica.ready().ready) return;
    const duty = queryOwn<Duty>(replica, "quorate_getDuty", number);
    if (duty === undefined) readIndex = appliedIndex;
    else fulfil(duty, attesterOf(identity).fulfil(duty, { ...identity, number: number! }));
  };
  const fulfil = ({ kind }: Duty, words: readonly string[]): void => {
    dueAt = Number.POSITIVE_INFINITY;
    // The replica writes this command for itself. It has no user, and its signature makes it valid.
    const submission = {
      words: words.map((word) => Buffer.from(word)),
      user: "",
      notAfter: replica.now() + COMMAND_MS,
    };
    replica.submit(submission, (outcome) => {
      const isTaken = outcome.kind === "reply" && outcome.reply.kind !== "error";
      duties.inc({ kind, outcome: isTaken ? "taken" : "lost" });
      if (!isTaken) logger.debug({ kind, outcome }, "validator duty failed");
      dueAt = performance.now() + (isTaken ? 0 : RETRY_MS);
    });
  };
  const timer = setInterval(poll, POLL_MS).unref();
  void replica.stopped.then(() => clearInterval(timer));
  const answer = (_: number, request: unknown) =>
    Array.isArray(request) && typeof request[0] === "number" ? attestOwn(replica, request[0], request[1]) : undefined;
  replica.peers.serve(PEER_SERVICE, { up: () => undefined, down: () => undefined, answer });
  addGauges({ instruments, replica });
}

function addGauges({ instruments, replica }: Pick<RouteHost, "instruments" | "replica">): void {
  const gauge = (name: string, help: string, read: (report: TermReport) => number): void =>
    instruments.gauge(name, help, (set) => {
      const report = queryOwn<TermReport>(replica, "quorate_getTerm");
      if (report !== undefined) set(read(report));
    });
  gauge("stake_term", "The number of the current term.", ({ committee }) => committee.term);
  gauge("stake_candidates", "Active candidates, with or without a seat.", ({ candidateCount }) => candidateCount);
  gauge(
    "stake_selection_age_seconds",
    "Time since the last selection that succeeded has read the weights.",
    ({ weightsAt }) => Math.max(0, replica.now() / 1000 - weightsAt),
  );
  instruments.gauge(
    "stake_alert",
    "1 for a member that alone can stop the cluster or certify a header, or keeps its seat after a slash.",
    (set) => {
      for (const { kind, member } of queryOwn<TermReport>(replica, "quorate_getTerm")?.alerts ?? [])
        set(1, { kind, member });
    },
    ["kind", "member"],
  );
}
