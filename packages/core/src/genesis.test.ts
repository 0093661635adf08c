import { describe, expect, it } from "vitest";
import { toHex } from "./bytes.ts";
import { encodeGenesis, FORMAT_VERSION, type Genesis, genesisHash } from "./genesis.ts";
import { DEFAULT_LIMITS } from "./limits.ts";

const genesis: Genesis = {
  clusterId: "00112233445566778899aabbccddeeff",
  formatVersion: FORMAT_VERSION,
  counts: "0123456789abcdef",
  level: 1,
  members: [1, 1, 2, 1].map((stake, index) => ({
    name: `zoë-${index}`,
    stake,
    publicKey: new Uint8Array(32).fill(index),
  })),
  fault: { crash: 1, byzantine: 0 },
  limits: DEFAULT_LIMITS,
};
/** A fake hash function that returns its input, so two hashes are equal exactly if their inputs are equal. */
const crypto = { hash: (bytes: Uint8Array) => bytes };

describe("a genesis", () => {
  it("has a hash that depends on every field", () => {
    const [first, ...rest] = genesis.members;
    const changed: Genesis[] = [
      genesis,
      { ...genesis, clusterId: "11".repeat(16) },
      { ...genesis, formatVersion: 9 },
      { ...genesis, level: 2 },
      { ...genesis, counts: "1".repeat(16) },
      { ...genesis, restoredAt: 1 },
      { ...genesis, restoredFrom: "1".repeat(32) },
      { ...genesis, users: [["ann", "ON"]] },
      { ...genesis, users: [["ann"], ["ON"]] },
      { ...genesis, members: rest },
      { ...genesis, members: [{ ...first!, name: "other" }, ...rest] },
      { ...genesis, members: [{ ...first!, stake: 2 }, ...rest] },
      { ...genesis, members: [{ ...first!, publicKey: new Uint8Array(32).fill(99) }, ...rest] },
      { ...genesis, members: [...rest, first!] },
      { ...genesis, fault: { crash: 0, byzantine: 0 } },
      { ...genesis, fault: { crash: 0, byzantine: 1 } },
    ];
    for (const limit of Object.keys(genesis.limits) as (keyof Genesis["limits"])[]) {
      changed.push({ ...genesis, limits: { ...genesis.limits, [limit]: genesis.limits[limit] + 1 } });
    }
    const hashes = new Set(changed.map((other) => toHex(genesisHash(other, crypto))));
    expect(hashes.size).toBe(changed.length);
  });

  it("has an encoding that does not depend on the order of the object's properties", () => {
    const { limits, fault, members, counts, level, formatVersion, clusterId } = genesis;
    const reordered: Genesis = {
      limits: Object.fromEntries(Object.entries(limits).toReversed()) as unknown as Genesis["limits"],
      fault: { byzantine: fault.byzantine, crash: fault.crash },
      members,
      counts,
      level,
      formatVersion,
      clusterId,
    };
    expect(encodeGenesis(reordered)).toEqual(encodeGenesis(genesis));
  });
});
