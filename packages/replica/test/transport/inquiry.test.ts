import { atEnd, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { makeKeyPair } from "../../src/crypto/keys.ts";
import { INQUIRY_BYTES_MAX, INQUIRY_UNIT_BYTES, InquiryRate, inquire } from "../../src/transport/inquiry.ts";
import { TlsIdentity } from "../../src/transport/tls-identity.ts";
import type { TransportTuning } from "../../src/transport/tuning.ts";
import { TlsCluster } from "./tls-cluster.ts";

/**
 * Starts a transport that answers each inquiry, that is, a single request from a client without a link, by echoing it. It never
 * answers the request "wait".
 */
async function setUp(tuning: Partial<TransportTuning>) {
  const cluster = new TlsCluster(1, tuning);
  const transport = cluster.transport(0);
  const requests: unknown[] = [];
  atEnd(() => transport.close());
  const inquiry = async (request: unknown): Promise<unknown> => {
    requests.push(request);
    return request === "wait" ? new Promise(() => undefined) : request;
  };
  await transport.open({ up() {}, down() {}, frame() {}, inquiry });
  const identity = new TlsIdentity(makeKeyPair().privateKey);
  const ask = (request: unknown, genesisHash = cluster.genesisHash) =>
    inquire({ address: cluster.address(0)!, genesisHash, identity, withinMs: 30_000 }, request);
  return { ask, requests, transport };
}

it("any key gets an answer, unless it lacks the hash of the genesis or sends too much", async () => {
  const { ask, requests, transport } = await setUp({});
  const largest = "x".repeat(INQUIRY_BYTES_MAX - 2);
  expect(await ask(largest)).toBe(largest);
  await expect(ask(`${largest}x`)).rejects.toMatchObject({ code: "inquiry-failed" });
  await expect(ask(1, new Uint8Array(32))).rejects.toThrow(/wrong-genesis/);
  expect(requests).toHaveLength(1);
  await waitUntil(() => transport.facts().handshakes === 0);
});

it("inquiries without an answer count as pending connections, and end at their deadline", async () => {
  const { ask, requests, transport } = await setUp({ handshakesMax: 2, handshakeMs: 1_500 });
  const failures: Promise<unknown>[] = [];
  for (let count = 1; count <= 3; count++) {
    failures.push(ask("wait").catch((error: unknown) => error));
    await waitUntil(() => requests.length === count);
    expect(transport.facts().handshakes).toBeLessThanOrEqual(2);
  }
  expect(String((await Promise.all(failures))[2])).toMatch(/timeout/);
});

it("an inquiry above the rate is refused", async () => {
  const { ask, requests } = await setUp({ inquiriesMax: 0 });
  await expect(ask(1)).rejects.toThrow(/busy/);
  expect(requests).toEqual([]);
});

it("a large inquiry counts several times against the rate", async () => {
  const { ask, requests } = await setUp({ inquiriesMax: 2 });
  await expect(ask("x".repeat(3 * INQUIRY_UNIT_BYTES))).rejects.toThrow(/busy/);
  expect(requests).toEqual([]);
});

it("one address cannot use up the inquiries of the others, and all together have a limit", () => {
  const rate = new InquiryRate(2);
  expect(["a", "a", "a", "b"].map((host) => rate.allows(host))).toEqual([true, true, false, true]);
  expect(Array.from({ length: 100 }, (_, host) => rate.allows(String(host))).filter(Boolean)).toHaveLength(7);
});
