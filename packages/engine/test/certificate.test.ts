// The form of certificates, and the records of blocks that share one.
import { concatBytes, MEMBERS_MAX } from "@quorate/core";
import { createRng, World } from "@quorate/sim";
import { expect, it } from "vitest";
import { Block, CERTIFICATE_BYTES_MAX } from "../src/dag/block.ts";
import { blocksIn } from "../src/dag/block-record.ts";
import { type BlockSignature, CertificateForm, decodeSignatures, encodeSignatures } from "../src/dag/certificate.ts";
import { FETCH } from "../src/frame-kinds.ts";
import { encodeMessage } from "../src/messages.ts";
import { committeeOf } from "./committee.ts";

const digestOf = (number: number): Uint8Array =>
  new Uint8Array(32)
    .fill(7)
    .with(0, number)
    .with(31, number >> 8);
const signed = (...numbers: readonly number[]): BlockSignature => ({
  digests: concatBytes(numbers.map(digestOf)),
  signature: new Uint8Array(64).fill(numbers.length),
});
const range = (length: number, from = 0): number[] => Array.from({ length }, (_, at) => from + at);
const FORM = new CertificateForm(10);

it("a certificate gives each signer its own list again, and no shortened one is read", () => {
  const rng = createRng(1);
  for (let run = 0; run < 30; run++) {
    const list = () => signed(...range(1 + rng.integer(10)).map(() => rng.integer(12)));
    const signatures = new Map(range(7, rng.integer(4)).map((member) => [member, list()]));
    const bytes = encodeSignatures(signatures);
    expect(decodeSignatures(bytes, FORM)).toEqual(signatures);
    expect(decodeSignatures(bytes.subarray(0, -1 - rng.integer(64)), FORM)).toBeUndefined();
  }
});

it.each<[string, Uint8Array]>([
  ["more blocks than members", encodeSignatures(new Map([[0, signed(...range(11))]]))],
  ["a signature for no block", encodeSignatures(new Map([[0, signed()]]))],
  ["a place that comes later", encodeSignatures(new Map([[0, signed(1, 1)]])).with(35, 2)],
  ["a signer that is no member", encodeSignatures(new Map([[10, signed(1)]]))],
])("a certificate with %s is malformed", (_, bytes) => {
  expect(decodeSignatures(bytes, FORM)).toBeUndefined();
});

it.each([4, 43, 44, 64, MEMBERS_MAX])("the largest certificate of %i members fits a block", (members) => {
  const form = new CertificateForm(members);
  const lists = range(members).map(
    (member) => [member, signed(...range(form.blocksMax, member * form.blocksMax))] as const,
  );
  const bytes = encodeSignatures(new Map(lists));
  expect(bytes.length).toBeLessThanOrEqual(CERTIFICATE_BYTES_MAX);
  expect(decodeSignatures(bytes, form)?.size).toBe(members);
});

it("after a restart, a member sends each block of a shared record with its certificate", () => {
  const world = new World({ seed: 1, committee: committeeOf(7, 0, 2), tuning: { blockBytesMax: 0 } });
  const { events, network, replicas } = world;
  const source = replicas[0]!;
  events.runUntil(50);
  for (const at of [60, 70, 80]) {
    for (const replica of replicas) replica.submit(new Uint8Array(8), () => undefined);
    events.runUntil(at);
  }
  source.crash();
  source.start();
  events.runUntil(100);
  const shared = source.disk.records.map(({ bytes }) => blocksIn(bytes)).find(({ length }) => length > 2)!;
  const sent: Uint8Array[] = [];
  network.sent = (from, to, frame) => void (from === 0 && to === 1 && sent.push(...blocksIn(frame)));
  source.receive(1, encodeMessage({ kind: FETCH, blocks: shared.map((bytes) => new Block(bytes, 7)) }));
  events.runUntil(110);
  expect(source.disk.readsMax).toBe(1);
  expect(sent).toEqual(shared);
});
