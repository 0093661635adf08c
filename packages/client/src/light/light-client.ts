// Follows the committees of a ledger, and verifies receipts. It needs no connection, and trusts no replica.
//
// The trust in a committee ends before its members can withdraw their stake. Afterwards, they could sign anything at no cost.
import { fromHex, type Genesis, genesisHash } from "@quorate/core";
import {
  type Address,
  type CertifiedHeader,
  type Domain,
  type Handover,
  type Hex,
  hashCommittee,
  isCertified,
  type ReceiptProof,
  toHex,
} from "@quorate/evm";
import { QuorateError } from "../base/errors.ts";
import { decodeHeader, decodeReceipt, type Header, type ProvenReceipt } from "./decode.ts";

/** The whole state that a light client trusts. It is plain JSON, so store it for the next start. */
export interface Checkpoint extends Domain {
  readonly term: number;
  /** The hash of the committee that holds the seats in the term with the number `term`. */
  readonly committee: Hex;
  /** The latest time at which the trusted committee is known to have held the seats, in Unix seconds. */
  readonly time: number;
  /** How long the light client trusts the committee of this checkpoint, in seconds after `time`. */
  readonly trustSeconds: number;
}

export interface LightOptions {
  /** A clock that returns the Unix time in milliseconds. Default: `Date.now`. */
  readonly now?: () => number;
}

/**
 * A client that follows the committees of a ledger and verifies receipts without trusting a replica. Its methods throw a
 * `QuorateError` with the code `UNPROVEN` for an invalid proof, or `EXPIRED` if its trust in the last known committee has run
 * out.
 */
export interface LightClient {
  readonly checkpoint: Checkpoint;
  /**
   * Verifies handovers in order. After each one, the light client trusts the committee that it names. Handovers of earlier terms
   * are skipped. If a handover is invalid, those before it stay in effect.
   */
  takeHandovers(handovers: readonly Handover[]): void;
  /**
   * Verifies a block header that the trusted committee has signed. If the header is newer than the last one seen and still names
   * that committee, the light client's trust in the committee is extended.
   */
  takeHeader(certified: CertifiedHeader): void;
  /**
   * Verifies the proof of a transaction's receipt, and returns the receipt. It first applies the handovers that come with the
   * proof. The proof must be signed by the newest committee that the light client then knows.
   */
  verify(proof: ReceiptProof): ProvenReceipt;
}

interface StakeGenesis {
  readonly chainId: number;
  readonly stake?: { readonly attesters: Address[]; readonly createdAt: number; readonly unbondingSeconds?: number };
}

const UNBONDING_SECONDS = 14 * 24 * 3600;

/**
 * Returns the initial state of a light client, which trusts the first committee of a ledger. `text` is the content of the
 * cluster's `genesis.json`. Get that file from the operators of the cluster, not from a replica.
 */
export async function checkpointOf(text: string): Promise<Checkpoint> {
  const { members, ...rest } = JSON.parse(text) as Omit<Genesis, "members"> & {
    readonly members: readonly { readonly name: string; readonly stake: number; readonly publicKey: string }[];
  };
  const { chainId = 0, stake } = (rest.services?.["ledger"] ?? {}) as Partial<StakeGenesis>;
  if (stake === undefined) throw new TypeError("the genesis has no ledger with stake");
  const genesis = { ...rest, members: members.map((member) => ({ ...member, publicKey: fromHex(member.publicKey) })) };
  const hashed = genesisHash(genesis, { hash: (bytes) => bytes }) as Uint8Array<ArrayBuffer>;
  const cluster = toHex(new Uint8Array(await crypto.subtle.digest("SHA-256", hashed)));
  const committee = hashCommittee(
    { cluster },
    { term: 0, attesters: stake.attesters, stakes: members.map((each) => each.stake) },
  );
  const trustSeconds = Math.floor((stake.unbondingSeconds ?? UNBONDING_SECONDS) / 2);
  return { cluster, chainId, term: 0, committee, time: stake.createdAt, trustSeconds };
}

export function createLightClient(first: Checkpoint, { now = Date.now }: LightOptions = {}): LightClient {
  let checkpoint = first;
  const certified = ({ certificate, header: encoded }: CertifiedHeader): Header => {
    const { committee, term, time, trustSeconds } = checkpoint;
    if (now() / 1000 > time + trustSeconds)
      throw new QuorateError(
        "EXPIRED",
        `the checkpoint is older than ${trustSeconds} s; get a new one from a source that you trust`,
      );
    if (!isCertified(checkpoint, committee, certificate))
      throw unproven(`the committee of term ${term} has not signed it`);
    const header = decodeHeader(encoded);
    if (header.hash !== certificate.blockHash || header.number !== certificate.number)
      throw unproven("its header is not the certified one");
    return header;
  };
  const renewed = ({ timestamp }: Header): number =>
    Math.max(checkpoint.time, Math.min(timestamp, Math.floor(now() / 1000)));
  const take = (handover: Handover): void => {
    const { next } = handover;
    if (next.term <= checkpoint.term) return;
    const header = certified(handover);
    if (header.committee !== hashCommittee(checkpoint, next)) throw unproven("its header names another committee");
    checkpoint = { ...checkpoint, term: next.term, committee: header.committee, time: renewed(header) };
  };
  const takeHeader = (given: CertifiedHeader): Header => {
    const header = certified(given);
    if (header.committee === checkpoint.committee) checkpoint = { ...checkpoint, time: renewed(header) };
    return header;
  };
  return {
    get checkpoint() {
      return checkpoint;
    },
    takeHandovers: (handovers) => wellFormed(() => handovers.forEach(take)),
    takeHeader: (given) => void wellFormed(() => takeHeader(given)),
    verify: (proof) =>
      wellFormed(() => {
        proof.handovers.forEach(take);
        const receipt = decodeReceipt(takeHeader(proof), proof);
        if (receipt === undefined) throw unproven("its paths do not lead to a transaction of the block");
        return receipt;
      }),
  };
}

const unproven = (why: string, options?: ErrorOptions) =>
  new QuorateError("UNPROVEN", `the proof is invalid: ${why}`, options);

/**
 * Runs a check of a proof, and turns any unexpected exception into an `UNPROVEN` error. A proof comes from a replica, so it can
 * be any JSON.
 */
function wellFormed<Result>(check: () => Result): Result {
  try {
    return check();
  } catch (cause) {
    throw cause instanceof QuorateError ? cause : unproven("it is malformed", { cause });
  }
}
