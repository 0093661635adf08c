// A cluster with fixed keys, for test vectors. Ed25519 is deterministic, so the same seed gives the same bytes.
import { createHash, createPrivateKey, createPublicKey, type KeyObject, sign } from "node:crypto";
import {
  type Committee,
  concatBytes,
  createCommittee,
  DEFAULT_LIMITS,
  defaultCrash,
  type Epoch,
  type EpochCertificate,
  epochEndStatement,
  FORMAT_VERSION,
  firstEpoch,
  fromHex,
  type Genesis,
  genesisHash,
  toHex,
} from "@quorate/core";
import type { Rng } from "@quorate/sim";

const sha256 = (bytes: Uint8Array): Uint8Array => new Uint8Array(createHash("sha256").update(bytes).digest());
/** The bytes of an Ed25519 private key in PKCS #8 format that precede the key's seed. */
const KEY_PREFIX = fromHex("302e020100300506032b657004220420");
const MEMBERS_MAX = 7;
/**
 * The private keys of the test cluster, indexed by member number. There are two more keys than the largest committee has members,
 * because each change of epoch in the test vectors replaces one member by a new one.
 */
const KEYS: readonly KeyObject[] = Array.from({ length: MEMBERS_MAX + 2 }, (_, number) => {
  const key = Buffer.from(concatBytes([KEY_PREFIX, new Uint8Array(32).fill(number + 1)]));
  return createPrivateKey({ key, format: "der", type: "pkcs8" });
});
const PUBLIC_KEYS = KEYS.map((key) => createPublicKey(key).export({ format: "der", type: "spki" }).subarray(-32));

export const signAs = (number: number, bytes: Uint8Array): Uint8Array => sign(null, bytes, KEYS[number]!);

export class Signers {
  readonly genesis: Genesis;
  readonly epochs: EpochCertificate[] = [];
  readonly #genesisHash: Uint8Array;

  constructor(rng: Rng, isByzantine: boolean, window = 1) {
    const stakeMax = rng.pick([1, 1, 4]);
    const members = Array.from({ length: (isByzantine ? 4 : 3) + rng.integer(4) }, (_, number) => ({
      name: `r${number + 1}`,
      stake: 1 + rng.integer(stakeMax),
      publicKey: PUBLIC_KEYS[number]!,
    }));
    const total = members.reduce((sum, { stake }) => sum + stake, 0);
    const byzantine = isByzantine ? 1 + rng.integer(Math.floor((total - 1) / 3)) : 0;
    const weakDepth = 2 + rng.integer(3);
    this.genesis = {
      clusterId: toHex(Uint8Array.from({ length: 16 }, () => rng.integer(256))),
      formatVersion: FORMAT_VERSION,
      counts: "0123456789abcdef",
      level: 1,
      members,
      fault: { byzantine, crash: Math.max(0, defaultCrash(total, byzantine) - rng.pick([0, 0, 1])) },
      window,
      limits: { ...DEFAULT_LIMITS, weakDepth, gcDepth: 2 * weakDepth + rng.integer(3) },
    };
    this.#genesisHash = genesisHash(this.genesis, { hash: sha256 });
    for (let count = rng.integer(3); count > 0; count--) this.#replaceMember(rng);
  }

  get epoch(): Epoch {
    return this.epochs.at(-1)?.next ?? firstEpoch(this.genesis);
  }

  get committee(): Committee {
    return createCommittee(this.epoch);
  }

  hash(bytes: Uint8Array): Uint8Array {
    return sha256(concatBytes([this.#genesisHash, bytes]));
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

  signEnd(
    header: Omit<EpochCertificate, "signatures">,
    numbers: readonly number[],
    cluster = this.#genesisHash,
  ): EpochCertificate {
    const statement = epochEndStatement(toHex(cluster), header);
    return { ...header, signatures: new Map(numbers.map((number) => [number, signAs(number, statement)])) };
  }

  #replaceMember(rng: Rng): void {
    const { epoch, fault, members, start, window } = this.epoch;
    const leaving = rng.pick(members);
    const number = members.at(-1)!.number + 1;
    const name = `r${number + 1}`;
    const joining = { ...leaving, number, name, publicKey: PUBLIC_KEYS[number]!, address: `${name}:9001` };
    const next = {
      epoch: epoch + 1,
      start: start + 1 + rng.integer(1000),
      fault,
      window,
      members: [...members.filter((member) => member !== leaving), joining],
      spares: rng.pick([[], [leaving.number]]),
    };
    const header = { next, time: FIRST_TIME + epoch, digest: toHex(this.hash(Uint8Array.of(epoch))) };
    const numbers = this.quorum(rng).map((author) => members[author]!.number);
    this.epochs.push(this.signEnd(header, numbers));
  }
}

export const FIRST_TIME = 1_800_000_000_000;
