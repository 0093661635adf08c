// Carries the messages and the committees of one ledger to another. The contracts check everything, and hold all state: so a
// relayer can be killed at any time, and several can run.
import { setTimeout as pause } from "node:timers/promises";
import { type CertifiedHeader, encodeCall, type Handover, type ReceiptProof, toHex } from "@quorate/evm";
import { type Artifact, errorIn, readArtifact } from "../artifacts.ts";
import { TRANSACTION_BYTES_MAX } from "../module/commands.ts";
import { BridgeError, FailedTransaction, openSender, type Payer, quantity, revertOf } from "./chain.ts";
import {
  certifiedValue,
  committeeValue,
  DELIVER,
  type Gateway,
  HAND_OVER,
  RENEW,
  recipientFailureIn,
} from "./gateway.ts";

const POLL_MS = 100;
/** Of an idle relayer, between two checks of the committee. */
const FOLLOW_MS = 2000;
/** In one round. A replica collects at most 64 certificates at once. */
const [NEW_MAX, OLD_MAX] = [32, 16];
/** Between two searches from the first message on. They also find the messages that a replica has concealed. */
const SWEEP_MS = 60_000;
const [PAUSE_MS_MIN, ROUND_PAUSE_MS_MAX, MESSAGE_PAUSE_MS_MAX] = [250, 30_000, 600_000];
/** After a delivery that has failed at the relayer's cost. The pause doubles without a limit, which bounds that cost. */
const LOSS_PAUSE_MS = 60_000;
/** Further messages that fail at no cost are tried in each search. */
const FAILURES_MAX = 10_000;
/** A handover with 100 members needs less. */
const FOLLOW_GAS = 2_000_000;
/** The other fields of a transaction need less than 256 bytes. */
const DATA_BYTES_MAX = TRANSACTION_BYTES_MAX - 256;

const REMEDIES: Readonly<Record<string, string>> = {
  Closed: "the owner has closed the bridge, or the ledger was restored; move to a new bridge, see docs/bridge.md",
  Expired: "no relayer has renewed the light client in time; its guardian must call revive, see docs/bridge.md",
  RecipientFailed: "the recipient refuses the message, or needs more --gas",
  UnknownCommittee: "the validators have changed meanwhile",
};

export interface RelayerOptions extends Payer {
  /** For one delivery. */
  readonly gas: number;
  /** Says what has failed, and when the relayer tries again. */
  warn(text: string): void;
  /** Unix time in milliseconds. */
  now(): number;
}

export interface Progress {
  /** The chain ids. */
  readonly from: number;
  readonly to: number;
  /** These two count the messages of all relayers. */
  sent: number;
  delivered: number;
  /** Of the committee that the light client trusts. */
  term: number;
  /** Of that trust, in Unix seconds. */
  expiresAt: number;
  /** The deliveries of this relayer. `duplicate`: another relayer was first. */
  readonly attempts: { delivered: number; duplicate: number; failed: number };
  failedRounds: number;
}

interface Failure {
  readonly pauseMs: number;
  readonly dueAt: number;
  readonly losses: number;
}

const longer = (pauseMs: number, max: number): number => Math.min(max, Math.max(PAUSE_MS_MIN, 2 * pauseMs));

export class Relayer {
  readonly progress: Progress;
  readonly #source: Gateway;
  readonly #target: Gateway;
  readonly #options: RelayerOptions;
  readonly #abi: Artifact["abi"] = (["Gateway", "LightClient", "TokenVault"] as const).flatMap(
    (name) => readArtifact(name).abi,
  );
  readonly #failures = new Map<number, Failure>();
  /** The first message that this relayer has not looked at. */
  #next = 1;
  /** Where the search among the earlier messages continues, and when the next one begins. */
  #sweep: { next: number | undefined; dueAt: number } = { next: undefined, dueAt: 0 };
  #followAt = 0;

  constructor(source: Gateway, target: Gateway, options: RelayerOptions) {
    this.#source = source;
    this.#target = target;
    this.#options = options;
    const counts = { sent: 0, delivered: 0, term: 0, expiresAt: 0, failedRounds: 0 };
    const attempts = { delivered: 0, duplicate: 0, failed: 0 };
    this.progress = { from: source.chainId, to: target.chainId, ...counts, attempts };
  }

  /** Resolves after the signal. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    for (let failedMs = 0; !signal.aborted; ) {
      let waitMs: number;
      try {
        waitMs = (await this.round()) ? 0 : POLL_MS;
        failedMs = 0;
      } catch (error) {
        this.progress.failedRounds++;
        waitMs = failedMs = longer(failedMs, ROUND_PAUSE_MS_MAX);
        this.#options.warn(`${this.#explain(error)}; trying again in ${waitMs / 1000} s`);
      }
      await pause(waitMs, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Resolves to whether more new messages may wait. */
  async round(): Promise<boolean> {
    const [{ progress }, target] = [this, this.#target];
    const sent = await this.#source.count("sent");
    // A replica has reported too many messages, so only a search finds the new ones.
    if (sent !== progress.sent && sent < this.#next) this.#sweep.dueAt = 0;
    const isBehind = this.#next <= sent || this.#sweep.next !== undefined;
    if (isBehind || this.#options.now() >= this.#followAt) await this.#follow();
    const fresh = await target.undelivered(this.#next, sent, NEW_MAX);
    const sequences = [...fresh.found, ...(await this.#dueAgain(Math.min(sent, this.#next - 1)))];
    progress.sent = sent;
    if (sequences.length > 0) await this.#deliver(sequences);
    const hasAdvanced = fresh.next > this.#next;
    this.#next = fresh.next;
    if (progress.delivered !== sent) progress.delivered = await target.count("delivered");
    return hasAdvanced;
  }

  /** Brings the light client to the present committee. Renews its trust when a quarter of that has passed. */
  async #follow(): Promise<void> {
    const [{ chain }, target, { now }] = [this.#source, this.#target, this.#options];
    for (let seen = ""; ; ) {
      const { term, time, trustSeconds } = await target.trust();
      Object.assign(this.progress, { term, expiresAt: time + trustSeconds });
      if (seen === `${term} ${time}`) break;
      seen = `${term} ${time}`;
      const [handover] = await chain.request<Handover[]>("quorate_getHandovers", term);
      if (handover !== undefined) {
        await this.#update(encodeCall(HAND_OVER, [certifiedValue(handover), committeeValue(handover.next)]), term);
        continue;
      }
      if (now() / 1000 < time + trustSeconds / 4) break;
      const { timestamp } = await chain.request<{ timestamp: string }>("eth_getHeaderByNumber", "latest");
      // Only a newer block is worth a transaction. Each selection makes one.
      if (Number(timestamp) <= time + trustSeconds / 8 && now() / 1000 <= time + trustSeconds) break;
      const certified = await chain.request<CertifiedHeader>("quorate_getCertificate", "latest");
      await this.#update(encodeCall(RENEW, [certifiedValue(certified)]), term);
    }
    this.#followAt = now() + FOLLOW_MS;
  }

  async #update(data: Uint8Array, term: number): Promise<void> {
    const { chain, chainId, lightClient } = this.#target;
    try {
      await chain.request("eth_call", { to: lightClient, data: toHex(data) }, "latest");
      await (await openSender(chain, chainId, this.#options)).send(lightClient, data, FOLLOW_GAS);
    } catch (error) {
      // Another relayer can be first.
      if ((await this.#target.trust()).term === term) throw error;
    }
  }

  /** The next undelivered messages up to `last` whose pause is over. */
  async #dueAgain(last: number): Promise<readonly number[]> {
    const now = this.#options.now();
    if (this.#sweep.next === undefined && now < this.#sweep.dueAt) return [];
    if (this.#sweep.next === undefined) this.#sweep = { next: 1, dueAt: now + SWEEP_MS };
    const [sweep, first] = [this.#sweep, this.#sweep.next!];
    const { found, next } = await this.#target.undelivered(first, last, OLD_MAX);
    sweep.next = next > last ? undefined : next;
    for (const [sequence, { dueAt }] of this.#failures) {
      if (sequence < first || sequence >= next) continue;
      // Also for a message that is due now, because this round can fail before its attempt.
      if (found.includes(sequence)) sweep.dueAt = Math.min(sweep.dueAt, dueAt);
      else this.#failures.delete(sequence);
    }
    return found.filter((sequence) => (this.#failures.get(sequence)?.dueAt ?? 0) <= now);
  }

  async #deliver(sequences: readonly number[]): Promise<void> {
    const [{ address, chain, chainId }, { gas, signer }, { attempts }] = [this.#target, this.#options, this.progress];
    const sender = await openSender(chain, chainId, this.#options);
    const problems: string[] = [];
    const deliver = async (sequence: number): Promise<void> => {
      try {
        const data = await this.#prove(sequence);
        // A delivery that would fail costs no fee.
        const call = { from: signer.address, to: address, data: toHex(data), gas: quantity(gas) };
        await chain.request("eth_call", call, "latest");
        await sender.send(address, data, gas);
        attempts.delivered++;
      } catch (error) {
        const refusal = errorIn(this.#abi, revertOf(error))?.name;
        const isDuplicate = refusal === "AlreadyDelivered";
        attempts[isDuplicate ? "duplicate" : "failed"]++;
        if (isDuplicate) return;
        // A recipient can tell a simulation from a transaction.
        const pauseMs = this.#postpone(sequence, error instanceof FailedTransaction && refusal !== "UnknownCommittee");
        problems.push(`message ${sequence}: ${this.#explain(error)}; trying again in ${pauseMs / 1000} s`);
      }
    };
    await Promise.all(sequences.map(deliver));
    const more = problems.length > 1 ? ` (and ${problems.length - 1} more)` : "";
    if (problems.length > 0) this.#options.warn(problems[0] + more);
  }

  async #prove(sequence: number): Promise<Uint8Array> {
    const hash = await this.#source.transactionOf(sequence);
    const proof = await this.#source.chain.request<ReceiptProof | null>("quorate_getReceiptProof", hash);
    if (proof === null) throw new BridgeError(`the transaction ${hash} has no receipt`);
    const data = encodeCall(DELIVER, [sequence, certifiedValue(proof), proof.index, proof.receiptPath]);
    // `eth_call` accepts more. A refused transaction would leave a gap in the nonces, and stop the later deliveries.
    if (data.length > DATA_BYTES_MAX)
      throw new BridgeError(`its proof has ${data.length} bytes, too many for a transaction; call repeatMessage`);
    return data;
  }

  #postpone(sequence: number, isLoss: boolean): number {
    const { losses = 0, pauseMs: before = 0 } = this.#failures.get(sequence) ?? {};
    const pauseMs = isLoss ? LOSS_PAUSE_MS * 2 ** losses : longer(before, MESSAGE_PAUSE_MS_MAX);
    const dueAt = this.#options.now() + pauseMs;
    if (!isLoss && this.#failures.size >= FAILURES_MAX && !this.#failures.has(sequence)) return SWEEP_MS;
    this.#failures.set(sequence, { pauseMs, dueAt, losses: losses + Number(isLoss) });
    this.#sweep.dueAt = Math.min(this.#sweep.dueAt, dueAt);
    return pauseMs;
  }

  #explain(error: unknown): string {
    const refusal = errorIn(this.#abi, revertOf(error));
    if (refusal === undefined) return (error as Error).message;
    const [recipient, reason] = (refusal.name === "RecipientFailed" && recipientFailureIn(revertOf(error)!)) || [];
    const cause = errorIn(this.#abi, reason);
    // Any contract can imitate these errors, so the relayer gives no advice for them.
    if (cause !== undefined) return `the recipient ${recipient} reports ${cause.text}`;
    return [`the contract refuses it: ${refusal.text}`, REMEDIES[refusal.name] ?? []].flat().join("; ");
  }
}
