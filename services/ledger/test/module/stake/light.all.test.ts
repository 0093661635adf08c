// The light client verifies the proofs of a machine.
import { type Checkpoint, createLightClient, type ReceiptProof, sourceOf } from "@quorate/client/light";
import { hashCommittee } from "@quorate/evm";
import { scaled } from "@quorate/test-kit";
import { beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { COUNTER, REVERTER, type Signed, word } from "../../wallet.ts";
import { StakeDriver, UNBONDING } from "./driver.ts";

let driver: StakeDriver;
let first: Checkpoint;
let sent: readonly Signed[];
let proof: ReceiptProof;
/** A receipt proof that the first committee (term 0) has certified. */
let oldProof: ReceiptProof;

const newClient = (now = driver.time) => createLightClient(first, { now: () => now });

beforeAll(() => {
  driver = new StakeDriver();
  const { chainId, cluster, committee } = driver.term;
  first = {
    chainId,
    cluster,
    term: 0,
    committee: hashCommittee({ cluster }, committee),
    time: driver.time / 1000,
    trustSeconds: UNBONDING / 2,
  };
  // From 128 transactions on, the keys of the tries have two bytes.
  sent = Array.from({ length: 130 }, (_, at) =>
    driver.owner.sign({ to: at === 2 ? REVERTER : COUNTER, data: word(at) }),
  );
  driver.commit(sent.map(({ raw }) => ["ETH.SEND", raw]));
  oldProof = driver.prove(sent[1]!.hash);
  for (const name of ["r5", "r6", "r4"]) {
    driver.call(driver.party(name).wallet, "bond(uint32)", [0], 5000);
    driver.select();
  }
  proof = driver.prove(sent[1]!.hash);
});

it("the light client verifies receipts across three epochs, and refuses the first committee afterwards", () => {
  const client = newClient();
  expect([driver.machine.membership.epoch, driver.members]).toEqual([3, ["r1", "r4", "r5", "r6"]]);
  expect(client.verify(oldProof).index).toBe(1);
  const logs = [{ address: COUNTER, topics: [word(1)], data: word(2) }];
  expect(client.verify(proof)).toMatchObject({
    transactionHash: sent[1]!.hash,
    transaction: sent[1]!.raw,
    status: "success",
    logs,
  });
  expect(client.checkpoint).toMatchObject({ term: 3, time: driver.time / 1000 });
  for (const index of [0, 2, 128, 129])
    expect(client.verify(driver.prove(sent[index]!.hash, 3))).toMatchObject({
      index,
      status: index === 2 ? "failed" : "success",
    });
  expect(() => client.verify(oldProof)).toThrow("the committee of term 3 has not signed it");
});

type Path = readonly string[];

function pathsIn(value: unknown, path: Path = []): Path[] {
  const inner =
    typeof value === "object" ? Object.entries(value!).flatMap(([key, item]) => pathsIn(item, [...path, key])) : [];
  return [path, ...inner];
}

/**
 * Returns altered versions of one field of a proof, which the light client must reject. A number is changed by one, or turned
 * into another type that `BigInt` would read as the same number. A list loses one item. A hexadecimal string gets a changed
 * digit, at a different place in each version.
 */
function alterationsOf(value: unknown): unknown[] {
  if (typeof value === "number") return [value + 1, value - 1, `${value}`, [value]];
  if (Array.isArray(value)) return [value.slice(1), value.slice(0, -1)];
  if (typeof value !== "string") return [null];
  const count = scaled({ small: 1, all: 1, long: 40 });
  const places = Array.from(
    { length: count },
    (_, at) => value.length - 1 - Math.floor((at * (value.length - 3)) / count),
  );
  return value === "0x"
    ? ["0x00"]
    : places.map((at) => value.slice(0, at) + (value[at] === "1" ? "2" : "1") + value.slice(at + 1));
}

it("the light client refuses each proof with one altered value", () => {
  // Two handovers are like the third one. Their signatures would take most of the time.
  const start = newClient();
  start.takeHandovers(proof.handovers.slice(0, scaled({ small: 2, all: 2, long: 0 })));
  const whole = { ...proof, handovers: proof.handovers.slice(start.checkpoint.term) };
  const paths = pathsIn(whole).slice(1);
  expect(paths.length).toBeGreaterThan(60);
  for (const path of paths) {
    const parentIn = (root: unknown) =>
      path.slice(0, -1).reduce((value, key) => value[key] as typeof value, root as Record<string, unknown>);
    for (const altered of alterationsOf(parentIn(whole)[path.at(-1)!])) {
      const copy = structuredClone(whole);
      parentIn(copy)[path.at(-1)!] = altered;
      const client = createLightClient(start.checkpoint, { now: () => driver.time });
      expect(() => client.verify(copy), path.join(".")).toThrow(expect.objectContaining({ code: "UNPROVEN" }));
    }
  }
});

it("the light client refuses two thirds or less, another cluster, and another chain", () => {
  const { certificate } = oldProof;
  const few = { ...certificate, signatures: certificate.signatures.with(0, "0x").with(1, "0x") };
  expect(() => newClient().verify({ ...oldProof, certificate: few })).toThrow("has not signed it");
  for (const other of [{ cluster: word(5) }, { chainId: 5 }])
    expect(() => createLightClient({ ...first, ...other }, { now: () => driver.time }).verify(oldProof)).toThrow(
      "has not signed it",
    );
});

it("the light client expires at half of the unbonding time, unless a newer header renews it", () => {
  let now = driver.time;
  const client = createLightClient(first, { now: () => now });
  client.verify(proof);
  driver.select();
  now = driver.time;
  client.takeHeader(driver.certify("latest"));
  now = driver.time + 500 * UNBONDING;
  expect(client.verify(proof).index).toBe(1);
  now += 1000;
  expect(() => client.verify(proof)).toThrow(expect.objectContaining({ code: "EXPIRED" }));
});

it("an update renews the checkpoint although the first replica repeats an old header", async () => {
  const old = driver.certify("latest");
  driver.select();
  const headers: Record<string, unknown> = { "http://old/eth": old, "http://new/eth": driver.certify("latest") };
  vi.stubGlobal("fetch", (url: string, { body }: { body: string }) => {
    const { method, params } = JSON.parse(body);
    return Response.json({ result: method === "quorate_getHandovers" ? driver.rpc(method, ...params) : headers[url] });
  });
  onTestFinished(() => void vi.unstubAllGlobals());
  const client = newClient();
  await sourceOf(client, Object.keys(headers)).update();
  expect(client.checkpoint.time).toBe(Math.floor(driver.time / 1000));
});
