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
/**
 * The interval at which a relayer that has no messages to deliver checks whether the committee of the source chain has changed,
 * so that it can update the light client on the target chain.
 */
const FOLLOW_MS = 2000;
/**
 * The maximum numbers of new messages and of retried messages that the relayer delivers in one batch. The limits are needed
 * because the proof of each message requires a certificate: the members' signatures for the ledger block with that message. A
 * replica collects the signatures for at most 64 such certificates at the same time.
 */
const NEW_MAX = 32;
const OLD_MAX = 16;
/**
 * The interval between two full searches for undelivered messages, which start again at the first message. They also find
 * messages that the relayer has skipped because a replica falsely reported them as delivered.
 */
const SWEEP_MS = 60_000;
const PAUSE_MS_MIN = 250;
const ROUND_PAUSE_MS_MAX = 30_000;
const MESSAGE_PAUSE_MS_MAX = 600_000;
/**
 * The pause before the first retry of a message whose delivery transaction has failed, and so has cost the relayer gas. The pause
 * doubles after each such failure, without a limit, which bounds the gas that one message can waste.
 */
const LOSS_PAUSE_MS = 60_000;
/**
 * The maximum number of failed messages for which the relayer remembers the time of the next retry. Beyond this number, it
 * remembers a message only if the failed delivery has cost gas. A message that it does not remember is retried whenever the
 * relayer searches all messages for undelivered ones.
 */
const FAILURES_MAX = 10_000;
/** The gas limit of a transaction that updates the light client. A handover with 100 members needs less. */
const FOLLOW_GAS = 2_000_000;
/** The maximum size of the call data of a delivery. The other fields of a transaction need less than 256 bytes. */
const DATA_BYTES_MAX = TRANSACTION_BYTES_MAX - 256;

const REMEDIES: Readonly<Record<string, string>> = {
  Closed: "the owner has closed the bridge, or the ledger was restored; move to a new bridge, see docs/bridge.md",
  Expired: "no relayer has renewed the light client in time; its guardian must call revive, see docs/bridge.md",
  RecipientFailed: "the recipient refuses the message, or needs more --gas",
  UnknownCommittee: "the validators have changed meanwhile",
};

export interface RelayerOptions extends Payer {
  /** The gas limit of a transaction that delivers a message to the other ledger. */
  readonly gas: number;
  /** Reports what has failed, and when the relayer tries again. */
  warn(text: string): void;
  /** Returns the current Unix time in milliseconds. */
  now(): number;
}

export interface Progress {
  /** The ID of the source chain. `to` is the ID of the target chain. */
  readonly from: number;
  readonly to: number;
  /**
   * The number of messages that the gateway on the source chain has sent. Both this and `delivered` are totals of the bridge,
   * whichever relayer has carried the messages.
   */
  sent: number;
  delivered: number;
  /** The term of the committee that the light client trusts. */
  term: number;
  /** When the light client stops trusting its current committee, in Unix seconds. */
  expiresAt: number;
  /** The outcomes of this relayer's delivery attempts. `duplicate` counts the messages that another relayer delivered first. */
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
  /** The sequence number of the first message that this relayer has not yet examined. */
  #next = 1;
  /**
   * The state of the periodic search for earlier messages that are still undelivered. `next` is the sequence number at which the
   * running search continues, or undefined if none is running. `dueAt` is the time at which the next search begins.
   */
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

  /** Relays messages until `signal` is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    for (let failedMs = 0; !signal.aborted;) {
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

  /**
   * Runs one iteration of the relayer's loop: updates the light client if necessary, and delivers a batch of messages. Resolves
   * to whether more new messages may be waiting.
   */
  async round(): Promise<boolean> {
    const { progress } = this;
    const target = this.#target;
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

  /**
   * Updates the light client on the target chain until it trusts the current committee of the source chain. That trust lasts only
   * for a limited period, so the method also renews it once a quarter of the period has passed.
   */
  async #follow(): Promise<void> {
    const { chain } = this.#source;
    const target = this.#target;
    const { now } = this.#options;
    for (let seen = ""; ;) {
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
      // Another relayer may have made the update first.
      if ((await this.#target.trust()).term === term) throw error;
    }
  }

  /** Returns the sequence numbers of the next undelivered messages, up to `last`, that are due for another delivery attempt. */
  async #dueAgain(last: number): Promise<readonly number[]> {
    const now = this.#options.now();
    if (this.#sweep.next === undefined && now < this.#sweep.dueAt) return [];
    if (this.#sweep.next === undefined) this.#sweep = { next: 1, dueAt: now + SWEEP_MS };
    const sweep = this.#sweep;
    const first = this.#sweep.next!;
    const { found, next } = await this.#target.undelivered(first, last, OLD_MAX);
    sweep.next = next > last ? undefined : next;
    for (const [sequence, { dueAt }] of this.#failures) {
      if (sequence < first || sequence >= next) continue;
      // Schedule the next search even for a message that is due now, because this round can fail before it attempts the message.
      if (found.includes(sequence)) sweep.dueAt = Math.min(sweep.dueAt, dueAt);
      else this.#failures.delete(sequence);
    }
    return found.filter((sequence) => (this.#failures.get(sequence)?.dueAt ?? 0) <= now);
  }

  async #deliver(sequences: readonly number[]): Promise<void> {
    const { address, chain, chainId } = this.#target;
    const { gas, signer } = this.#options;
    const { attempts } = this.progress;
    const sender = await openSender(chain, chainId, this.#options);
    const problems: string[] = [];
    const deliver = async (sequence: number): Promise<void> => {
      try {
        const data = await this.#prove(sequence);
        // Simulate first, so that a delivery that would fail costs no fee.
        const call = { from: signer.address, to: address, data: toHex(data), gas: quantity(gas) };
        await chain.request("eth_call", call, "latest");
        await sender.send(address, data, gas);
        attempts.delivered++;
      } catch (error) {
        const refusal = errorIn(this.#abi, revertOf(error))?.name;
        const isDuplicate = refusal === "AlreadyDelivered";
        attempts[isDuplicate ? "duplicate" : "failed"]++;
        if (isDuplicate) return;
        // A recipient can distinguish a simulation from a transaction, so a delivery can still fail at the relayer's cost.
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
    // Check the size here, because `eth_call` accepts more data than a transaction. A refused transaction would leave a gap in
    // the nonces, and stop the later deliveries.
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
