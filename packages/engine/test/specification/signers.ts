// A cluster with fixed keys, for test vectors. Ed25519 is deterministic, so the same seed gives the same bytes.
import { createHash, createPrivateKey, createPublicKey, type KeyObject, sign, verify } from "node:crypto";
import {
  type Committee,
  concatBytes,
  createCommittee,
  DEFAULT_LIMITS,
  defaultCrash,
  type Epoch,
  type EpochCertificate,
  type EpochEnd,
  epochEndStatement,
  type FaultBounds,
  FORMAT_VERSION,
  firstEpoch,
  fromHex,
  type Genesis,
  genesisHash,
  type Limits,
  type Signatures,
  toHex,
  totalStake,
} from "@quorate/core";
import type { Rng } from "@quorate/sim";

export const sha256 = (bytes: Uint8Array): Uint8Array => new Uint8Array(createHash("sha256").update(bytes).digest());
/** The bytes of an Ed25519 private key in PKCS #8 format that precede the key's seed. */
const KEY_PREFIX = fromHex("302e020100300506032b657004220420");
/** The private keys of the test cluster, indexed by member number. */
const KEYS: readonly KeyObject[] = Array.from({ length: 9 }, (_, number) => {
  const key = Buffer.from(concatBytes([KEY_PREFIX, new Uint8Array(32).fill(number + 1)]));
  return createPrivateKey({ key, format: "der", type: "pkcs8" });
});
export const PUBLIC_KEYS = KEYS.map((key) =>
  createPublicKey(key).export({ format: "der", type: "spki" }).subarray(-32),
);

export const signAs = (number: number, bytes: Uint8Array): Uint8Array => sign(null, bytes, KEYS[number]!);

export const signAll = (numbers: readonly number[], bytes: Uint8Array): Signatures =>
  new Map(numbers.map((number) => [number, signAs(number, bytes)]));

export function isValidSignature(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  const number = PUBLIC_KEYS.findIndex((key) => key.equals(publicKey));
  return verify(null, bytes, KEYS[number]!, signature);
}

/** Returns a genesis as `genesis.json` has it. */
export const genesisFile = ({ members, ...genesis }: Genesis) => ({
  ...genesis,
  members: members.map(({ name, publicKey, stake }) => ({ name, stake, publicKey: toHex(publicKey) })),
});

export interface Setup {
  readonly stakes: readonly number[];
  readonly fault: FaultBounds;
  readonly window?: number;
  readonly limits?: Partial<Limits>;
}

export class Signers {
  readonly genesis: Genesis;
  readonly epochs: EpochCertificate[] = [];
  readonly genesisHash: Uint8Array;

  constructor({ fault, limits, stakes, window = 1 }: Setup) {
    this.genesis = {
      clusterId: "00112233445566778899aabbccddeeff",
      formatVersion: FORMAT_VERSION,
      level: 1,
      counts: "0123456789abcdef",
      fault,
      ...(window > 1 && { window }),
      limits: { ...DEFAULT_LIMITS, ...limits },
      members: stakes.map((stake, number) => ({ name: `r${number + 1}`, stake, publicKey: PUBLIC_KEYS[number]! })),
    };
    this.genesisHash = genesisHash(this.genesis, { hash: sha256 });
  }

  /** Returns a cluster of up to seven members, after up to two changes of the members. */
  static random(rng: Rng, isByzantine: boolean, window: number): Signers {
    const stakeMax = rng.pick([1, 1, 4]);
    const stakes = Array.from({ length: (isByzantine ? 4 : 3) + rng.integer(4) }, () => 1 + rng.integer(stakeMax));
    const total = totalStake(stakes);
    const byzantine = isByzantine ? 1 + rng.integer(Math.floor((total - 1) / 3)) : 0;
    const fault = { crash: Math.max(0, defaultCrash(total, byzantine) - rng.pick([0, 0, 1])), byzantine };
    const weakDepth = 2 + rng.integer(3);
    const limits = { weakDepth, gcDepth: 2 * weakDepth + rng.integer(3) };
    const signers = new Signers({ stakes, fault, window, limits });
    for (let count = rng.integer(3); count > 0; count--) {
      const { members, start } = signers.epoch;
      const numbers = signers.quorum(rng).map((author) => members[author]!.number);
      const header = signers.replacing(rng.pick(members).number, start + 1 + rng.integer(1000));
      signers.epochs.push(signers.signEnd(header, numbers));
    }
    return signers;
  }

  get epoch(): Epoch {
    return this.epochs.at(-1)?.next ?? firstEpoch(this.genesis);
  }

  get committee(): Committee {
    return createCommittee(this.epoch);
  }

  hash(bytes: Uint8Array): Uint8Array {
    return sha256(concatBytes([this.genesisHash, bytes]));
  }

  /** Returns a random list of members that together form a quorum, but no longer do so without the last one in the list. */
  quorum(rng: Rng): number[] {
    const { stakes, thresholds } = this.committee;
    let stake = 0;
    return rng.shuffle([...stakes.keys()]).filter((author) => {
      if (stake >= thresholds.quorum) return false;
      stake += stakes[author]!;
      return true;
    });
  }

  signEnd(header: EpochEnd, numbers: readonly number[], cluster = this.genesisHash): EpochCertificate {
    return { ...header, signatures: signAll(numbers, epochEndStatement(toHex(cluster), header)) };
  }

  /** Returns the header of an epoch certificate that replaces a member after the commit `start`, and keeps it as a spare. */
  replacing(leaving: number, start: number): EpochEnd {
    const { epoch, fault, members, window } = this.epoch;
    const number = members.at(-1)!.number + 1;
    const name = `r${number + 1}`;
    const seat = members.find((member) => member.number === leaving)!;
    const joining = { ...seat, number, name, publicKey: PUBLIC_KEYS[number]!, address: `${name}:9001` };
    const staying = members.filter((member) => member !== seat);
    const next = { epoch: epoch + 1, start, fault, window, members: [...staying, joining], spares: [leaving] };
    // The time lies among those of the random blocks.
    return { next, time: FIRST_TIME + 20_000_000 + epoch, digest: toHex(this.hash(Uint8Array.of(epoch))) };
  }
}

export const FIRST_TIME = 1_800_000_000_000;
