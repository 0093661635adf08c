import { FORMAT_VERSION, FRAME_BYTES_MAX } from "@quorate/core";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { REFUSALS } from "../../src/transport/facts.ts";
import { FrameReader, Oversize } from "../../src/transport/frame-reader.ts";
import { decodeAnswer, encodeHello, encodeRefusal, HELLO_BYTES_MAX, type Hello } from "../../src/transport/hello.ts";
import { framed } from "./raw-peer.ts";

/** Feeds the pieces of a byte stream to the reader, and returns copies of all frames that it yields. */
function readAll(reader: FrameReader, pieces: readonly Uint8Array[]): (Uint8Array | Oversize)[] {
  const found: (Uint8Array | Oversize)[] = [];
  for (const piece of pieces) {
    reader.feed(piece);
    for (let frame = reader.next(); frame !== undefined; frame = reader.next()) {
      found.push(frame);
      if (frame instanceof Oversize) return found;
    }
  }
  return found;
}

function cut(bytes: Uint8Array, at: readonly number[]): Uint8Array[] {
  const places = [0, ...at.map((place) => place % (bytes.length + 1)).toSorted((a, b) => a - b), bytes.length];
  return places.slice(1).map((place, index) => bytes.slice(places[index], place));
}

describe("FrameReader", () => {
  it("returns the same frames for every split of the stream", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 8 }),
        fc.array(fc.nat(), { maxLength: 12 }),
        (frames, at) => {
          const pieces = cut(Buffer.concat(frames.map(framed)), at);
          const found = readAll(new FrameReader(300), pieces);
          for (const piece of pieces) piece.fill(0xaa);
          expect(found).toEqual(frames.map((frame) => new Uint8Array(frame)));
          for (const frame of found) expect(Object.getPrototypeOf(frame)).toBe(Uint8Array.prototype);
        },
      ),
    );
  });

  it("continues if it gets input before it was read to the end", () => {
    const frames = [Uint8Array.of(1, 2, 3), Uint8Array.of(4), Uint8Array.of(5, 6)];
    const stream = Buffer.concat(frames.map(framed));
    const reader = new FrameReader(10);
    reader.feed(new Uint8Array(stream.subarray(0, 9)));
    expect(reader.next()).toEqual(frames[0]);
    reader.feed(new Uint8Array(stream.subarray(9)));
    expect([reader.next(), reader.next(), reader.next()]).toEqual([frames[1], frames[2], undefined]);
  });

  it("refuses a length above the limit before the frame arrives", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: FRAME_BYTES_MAX + 1, max: 2 ** 32 - 1 }), (length) => {
        const head = Buffer.alloc(4);
        head.writeUInt32BE(length);
        const before = process.memoryUsage().arrayBuffers;
        const [found] = readAll(new FrameReader(FRAME_BYTES_MAX), [head]);
        expect(found).toMatchObject({ length });
        expect(found).toBeInstanceOf(Oversize);
        expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(1024 * 1024);
      }),
      { numRuns: 20 },
    );
  });
});

describe("the hello", () => {
  const clusterInfo = { clusterId: "0123456789abcdef0123456789abcdef", genesisHash: new Uint8Array(32).fill(3) };
  const hellos: fc.Arbitrary<Hello> = fc.record({
    channel: fc.constantFrom("blocks", "bulk"),
    boot: fc.nat(2 ** 31 - 1),
    attempt: fc.nat(),
    lanes: fc.constantFrom(undefined, "allowed", "wanted", "lane"),
  });

  it("survives encoding within its size limit", async () => {
    await fc.assert(
      fc.property(hellos, (hello) => {
        const bytes = encodeHello(hello, clusterInfo);
        expect(bytes.length).toBeLessThanOrEqual(HELLO_BYTES_MAX);
        expect(decodeAnswer(bytes, clusterInfo)).toEqual(hello);
      }),
    );
  });

  it("is refused for another cluster, genesis or version", async () => {
    await fc.assert(
      fc.property(hellos, fc.nat(255), (hello, bit) => {
        const genesisHash = clusterInfo.genesisHash.slice();
        genesisHash[bit >> 3]! ^= 1 << (bit & 7);
        expect(decodeAnswer(encodeHello(hello, { ...clusterInfo, genesisHash }), clusterInfo)).toBe("wrong-genesis");
        expect(decodeAnswer(encodeHello(hello, { ...clusterInfo, clusterId: "f".repeat(32) }), clusterInfo)).toBe(
          "wrong-cluster",
        );
        const bytes = encodeHello(hello, clusterInfo);
        const other = bytes.slice();
        other[12] = 9;
        expect(decodeAnswer(other, clusterInfo)).toBe("wrong-version");
        // The format version follows the handshake version and the kind.
        other.set(bytes);
        expect(other[14]).toBe(FORMAT_VERSION);
        other[14] = FORMAT_VERSION + 1;
        expect(decodeAnswer(other, clusterInfo)).toBe("wrong-version");
      }),
    );
  });

  it("is malformed if bytes are missing, and valid with the additional fields of a later release", () => {
    const bytes = encodeHello({ channel: "blocks", boot: 5, attempt: 1 }, clusterInfo);
    for (let length = 0; length < bytes.length; length++) {
      expect(decodeAnswer(bytes.subarray(0, length), clusterInfo)).toBe("malformed");
    }
    expect(decodeAnswer(Uint8Array.of(...bytes, 2), clusterInfo)).toEqual({ channel: "blocks", boot: 5, attempt: 1 });
  });

  it("can carry every refusal", () => {
    for (const refused of REFUSALS) expect(decodeAnswer(encodeRefusal(refused), clusterInfo)).toEqual({ refused });
  });

  it("never throws for random bytes", async () => {
    const start = encodeRefusal("tls").subarray(0, 13);
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), fc.boolean(), (bytes, begun) => {
        decodeAnswer(begun ? Uint8Array.of(...start, ...bytes) : bytes, clusterInfo);
      }),
      { numRuns: 2_000 },
    );
  });
});
