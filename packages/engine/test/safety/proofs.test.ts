// Rules 24, 27 and 28 of docs/safety.md: which members' signatures prove the end of an epoch, a commit or a state.
import {
  decodeEpochCertificate,
  type Epoch,
  type EpochEnd,
  encodeEpochCertificate,
  epochEndStatement,
  equalBytes,
  type FaultBounds,
  firstEpoch,
  headStatement,
  SIGNATURE_BYTES,
} from "@quorate/core";
import { product, toyKey, toyKeys, withOneChange } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { isProven, statementOf } from "../../src/epochs/attestations.ts";
import { EpochChain } from "../../src/epochs/epoch-chain.ts";
import { firstRoundOf } from "../../src/epochs/epoch-ports.ts";
import type { Claim } from "../../src/epochs/frames.ts";
import { skipStatement } from "../../src/epochs/skip-records.ts";
import { StateProof } from "../../src/epochs/state-proof.ts";
import { TARGET } from "../../src/frame-kinds.ts";
import { CHECKPOINT_RECORD, PROOF_RECORD, TARGET_RECORD } from "../../src/record-kinds.ts";
import { isCertifiedState, TargetSearch, targetStatement } from "../../src/transfer/target-search.ts";

const CLUSTER = "51";
const STAKES = [1, 1, 1, 1, 2];
const KEYS = toyKeys(Array.from({ length: 6 }, (_, member) => toyKey(member, 0)));
const CRASH: FaultBounds = { crash: 2, byzantine: 0 };
const BYZANTINE: FaultBounds = { crash: 1, byzantine: 1 };
const CLAIM: Claim = { first: 0, last: 20, bytes: 0, digest: "00", point: new Uint8Array(0) };

const signaturesOf = (members: readonly number[], statement: Uint8Array) =>
  new Map(members.map((member) => [member, KEYS.sign(toyKey(member, 0), statement)]));

/**
 * Returns the `EpochChain` in which member 0 tracks the epochs, while the first epoch is still the current one. Also returns the
 * statement that ends this epoch and names the next committee, which does not include member 4.
 */
function create(fault: FaultBounds): { epochs: EpochChain; end: EpochEnd } {
  const members = STAKES.map((stake, at) => ({ name: `m${at}`, stake, publicKey: toyKey(at, 0) }));
  const first = firstEpoch({ members, fault });
  const next: Epoch = {
    ...first,
    epoch: 1,
    start: 10,
    members: first.members.slice(0, 4),
    fault: { ...fault, crash: 1 - fault.byzantine },
  };
  return { epochs: new EpochChain(CLUSTER, first, toyKeys([toyKey(0, 0)])), end: { next, time: 1, digest: "00" } };
}

const certificateOf = (end: EpochEnd, signers: readonly number[], signed = end, cluster = CLUSTER): Uint8Array =>
  encodeEpochCertificate({ ...end, signatures: signaturesOf(signers, epochEndStatement(cluster, signed)) });

function withLastSignerTwice(certificate: Uint8Array, signers: number): Uint8Array {
  const signerBytes = 1 + SIGNATURE_BYTES;
  const count = certificate.length - signers * signerBytes - 1;
  return Uint8Array.of(...certificate.with(count, signers + 1), ...certificate.subarray(-signerBytes));
}

describe.each([CRASH, BYZANTINE])("an epoch certificate with %j", (fault) => {
  const { end, epochs } = create(fault);

  it.each([
    ["four of six stake", certificateOf(end, [1, 2, 4]), "valid"],
    ["three of six stake", certificateOf(end, [1, 2, 3]), "false"],
    ["three of six stake and a stranger", certificateOf(end, [1, 2, 3, 5]), "false"],
    ["four of six stake and a stranger, which clients refuse", certificateOf(end, [1, 2, 4, 5]), "false"],
    ["a repeated signer, which clients refuse", withLastSignerTwice(certificateOf(end, [1, 2, 4]), 3), "false"],
    ["signatures for another state", certificateOf(end, [1, 2, 4], { ...end, digest: "01" }), "false"],
    [
      "signatures for another last commit",
      certificateOf(end, [1, 2, 4], { ...end, next: { ...end.next, start: 9 } }),
      "false",
    ],
    ["signatures for another cluster", certificateOf(end, [1, 2, 4], end, "52"), "false"],
    ["the number of a later epoch", certificateOf({ ...end, next: { ...end.next, epoch: 2 } }, [1, 2, 4]), "other"],
  ])("is checked for %s", (_, certificate, validity) => {
    expect(epochs.check(certificate)).toBe(validity);
  });

  it("is assembled only from valid signatures of a quorum", () => {
    const { epochs } = create(fault);
    const signatures = signaturesOf([1, 2, 3], epochEndStatement(CLUSTER, end));
    epochs.sign(end);
    for (const member of [1, 2]) epochs.signed(member, signatures.get(member)!);
    epochs.signed(4, signatures.get(3)!);
    expect(epochs.assemble()).toBeUndefined();
    epochs.signed(3, signatures.get(3)!);
    expect([...decodeEpochCertificate(epochs.assemble()!)!.signatures.keys()]).toEqual([0, 1, 2, 3]);
  });

  it("that removes a key demands a new proof of the state", () => {
    const { epochs } = create(fault);
    epochs.add(certificateOf(end, [1, 2, 4]));
    expect([epochs.distrusting.epoch, epochs.provenDigest]).toEqual([1, "00"]);
  });
});

it.each([
  ["a proof", PROOF_RECORD, true],
  ["a runtime", CHECKPOINT_RECORD, true],
  ["the target of a snapshot, which may not have replaced the state", TARGET_RECORD, false],
])(
  "after a restart, the record of %s counts as a proof of the state only if that state was proven",
  (_, kind, isProof) => {
    const { end, epochs } = create(CRASH);
    epochs.add(certificateOf(end, [1, 2, 4]));
    const proof = new StateProof(epochs, {} as never, () => undefined);
    const first = firstRoundOf(epochs.epoch);
    proof.found([{ position: 1, round: first - 1, bytes: Uint8Array.of(kind) }]);
    expect(proof.isCurrent).toBe(false);
    proof.found([{ position: 2, round: first, bytes: Uint8Array.of(kind) }]);
    expect(proof.isCurrent).toBe(isProof);
  },
);

describe("in the second epoch of a cluster with a Byzantine member", () => {
  const { end, epochs } = create(BYZANTINE);
  epochs.add(certificateOf(end, [1, 2, 4]));

  it.each<[string, readonly number[], number, Claim, boolean]>([
    ["two members", [1, 2], 1, CLAIM, true],
    ["one member", [1], 1, CLAIM, false],
    ["a member and a removed one", [1, 4], 1, CLAIM, false],
    ["two members that have missed the end of the first epoch", [1, 2], 0, CLAIM, false],
    ["two members for other commits", [1, 2], 1, { ...CLAIM, digest: "01" }, false],
  ])(
    "the signatures of %s prove commits only if one is honest and means them",
    (_, signers, epoch, signed, expected) => {
      expect(isProven(epochs, KEYS, CLAIM, signaturesOf(signers, statementOf(KEYS, epoch, signed)))).toBe(expected);
    },
  );

  it.each<[string, readonly number[], { id?: number; epoch?: number; claim?: Claim }, boolean]>([
    ["two members", [1, 2], {}, true],
    ["one member", [1], {}, false],
    ["one member twice", [1, 1], {}, false],
    ["a member and a removed one", [1, 4], {}, false],
    ["two members for an earlier request", [1, 2], { id: 0 }, false],
    ["two members that have missed the end of the first epoch", [1, 2], { epoch: 0 }, false],
    ["two members with a state of the first epoch", [1, 2], { claim: { ...CLAIM, last: 10, digest: "01" } }, false],
  ])("the offers of %s prove a snapshot only if one is honest and recent", (_, signers, changes, expected) => {
    const { claim = CLAIM, epoch = 1, id = 1 } = changes;
    const ports = { epochs, keys: KEYS, trace: () => undefined, sources: () => [1, 2, 3, 4], send: () => undefined };
    const search = new TargetSearch(ports);
    const need = { indexMin: 1, needsPoint: false };
    search.run(0, need);
    for (const member of signers) {
      const signature = KEYS.sign(toyKey(member, 0), targetStatement(KEYS, epoch, claim, id));
      search.received(member, { kind: TARGET, id: 1, claim, isHeld: false, signature });
    }
    expect((search.run(1, need) ?? search.run(search.wakeAt, need)) !== undefined).toBe(expected);
  });
});

/** Expects that a check accepts `signed`, and no copy that differs in one field. */
function expectOnly<T>(signed: T, accepts: (value: T) => boolean): void {
  expect(accepts(signed)).toBe(true);
  expect(withOneChange(signed).flatMap(([path, copy]) => (accepts(copy) ? path : []))).toEqual([]);
}

describe.each([CRASH, BYZANTINE])("with %j, a change of any one field invalidates", (fault) => {
  const { end, epochs } = create(fault);
  epochs.add(certificateOf(end, [1, 2, 4]));
  const signers = fault.byzantine > 0 ? [1, 2] : [1];

  it("an epoch certificate", () => {
    const { epochs } = create(fault);
    const stated = { ...end, next: { ...end.next, spares: [5, 6] } };
    expectOnly(
      { cluster: CLUSTER, signed: stated },
      ({ cluster, signed }) => epochs.check(certificateOf(stated, [1, 2, 4], signed, cluster)) === "valid",
    );
  });

  it("an attestation, even if only one signer has signed the change", () => {
    const shapes = product({
      first: [0, 15],
      bytes: [0, 9],
      point: [CLAIM.point, Uint8Array.of(1, 2)],
      signer: signers,
    });
    for (const { signer, ...shape } of shapes) {
      const stated = { ...CLAIM, ...shape };
      const signatures = signaturesOf(signers, statementOf(KEYS, 1, stated));
      expectOnly({ claim: stated, epoch: 1 }, ({ claim, epoch }) =>
        isProven(
          epochs,
          KEYS,
          stated,
          new Map([...signatures, ...signaturesOf([signer], statementOf(KEYS, epoch, claim))]),
        ),
      );
    }
  });

  it.each(product({ isHeld: [false, true], signer: signers }))(
    "the offer of a snapshot with %j",
    ({ isHeld, signer }) => {
      const stated = { claim: CLAIM, epoch: 1, id: 1 };
      const isChosen = (changed: typeof stated, sendsChange: boolean): boolean => {
        const search = new TargetSearch({
          epochs,
          keys: KEYS,
          trace: () => undefined,
          sources: () => signers,
          send: () => undefined,
        });
        const need = { indexMin: 1, needsPoint: false };
        search.run(0, need);
        for (const member of signers) {
          const { claim, epoch, id } = member === signer ? changed : stated;
          const signature = KEYS.sign(toyKey(member, 0), targetStatement(KEYS, epoch, claim, id));
          search.received(member, { kind: TARGET, id: 1, claim: sendsChange ? claim : CLAIM, isHeld, signature });
        }
        return (search.run(1, need) ?? search.run(search.wakeAt, need)) !== undefined;
      };
      expectOnly(stated, (changed) => isChosen(changed, false));
      // Valid signatures of two different claims must not add up.
      if (fault.byzantine > 0) expectOnly(stated, (changed) => isChosen(changed, true));
    },
  );

  it("the claim that the epoch certificate proves a state", () => {
    expectOnly({ last: end.next.start, digest: end.digest, point: CLAIM.point }, (fields) =>
      isCertifiedState(epochs, { ...CLAIM, ...fields }),
    );
  });
});

it("the signed statements of a skip and of the head of the receipts cover each field", () => {
  const expectCovers = <Args extends unknown[]>(encode: (...args: Args) => Uint8Array, ...args: Args): void =>
    expectOnly(args, (other) => other.length === args.length && equalBytes(encode(...other), encode(...args)));
  for (const isForced of [false, true])
    expectCovers(skipStatement, CLUSTER, 1, 20, { isForced, skips: product({ place: [2, 5], isRest: [false, true] }) });
  expectCovers(headStatement, CLUSTER, 1, 20, new Uint8Array(32));
});
