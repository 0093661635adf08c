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

/** All that a light client trusts. It is JSON: keep it for the next start. */
export interface Checkpoint extends Domain {
  readonly term: number;
  /** The hash of the committee of that term. */
  readonly committee: Hex;
  /** The last time at which this committee is known to be in office, in Unix seconds. */
  readonly time: number;
  /** How long the trust lasts after that time. */
  readonly trustSeconds: number;
}

export interface LightOptions {
  /** Unix time in milliseconds. Default: `Date.now`. */
  readonly now?: () => number;
}

/** The methods throw a `QuorateError`: with the code `UNPROVEN` for an invalid proof, or `EXPIRED` if the checkpoint is too old. */
export interface LightClient {
  readonly checkpoint: Checkpoint;
  /** Skips the handovers of earlier terms. Keeps those before an invalid one. */
  takeHandovers(handovers: readonly Handover[]): void;
  /** Renews the checkpoint, if the header is newer and names the same committee. */
  takeHeader(certified: CertifiedHeader): void;
  /** Takes the handovers of the proof. Only the newest known committee can certify a receipt. */
  verify(proof: ReceiptProof): ProvenReceipt;
}

interface StakeGenesis {
  readonly chainId: number;
  readonly stake?: { readonly attesters: Address[]; readonly createdAt: number; readonly unbondingSeconds?: number };
}

const UNBONDING_SECONDS = 14 * 24 * 3600;

/** `text` is that of `genesis.json`. Get it from the operators of the cluster, not from a replica. */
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

/** A proof comes from a replica, so it can be any JSON. */
function wellFormed<Result>(check: () => Result): Result {
  try {
    return check();
  } catch (cause) {
    throw cause instanceof QuorateError ? cause : unproven("it is malformed", { cause });
  }
}
