// A Byzantine member logs any command as any user. Here it has no user, and so all permissions.
import { createHash } from "node:crypto";
import { Point } from "@noble/ed25519";
import { clusterOf } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { ballotMessage } from "../../src/features/votes/signature.ts";
import { restoreAsNew } from "../../src/machine-snapshot.ts";
import { fastDigester } from "../../src/store/digester.ts";
import { MemoryStore } from "../../src/store/memory-store.ts";
import { Key, VoteDriver } from "./fixtures.ts";

const ann = new Key(1);
const bob = new Key(2);
const PANEL = `PANEL.SET p VOTERS ${ann.voter} ${bob.voter}`;
const OPEN = "VOTE.OPEN p ship 1000 THRESHOLD 2 THEN 2 INCR a ELSE 2 INCR b";
const MISMATCH = "NOPERM the signature does not match";

function after(lines: readonly string[], cluster = "aa"): VoteDriver {
  const driver = new VoteDriver({ cluster: { ...clusterOf(1), id: cluster } });
  for (const line of lines) expect(driver.cli(line)).not.toContain("(error)");
  return driver;
}

describe("the ballot of a key", () => {
  it("counts once, however often a member repeats it", () => {
    const driver = after([PANEL, OPEN]);
    const first = ann.ballot(driver, 1, "yes");
    const second = bob.ballot(driver, 1, "yes");
    const states = [first, first, second, second, first].map((line) => driver.cli(line));
    expect(states).toEqual(["open", "open", "approved", "approved", "approved"]);
    expect(driver.cli("GET a")).toBe('"1"');
    expect(driver.cli("VOTE.BALLOTS 1")).toContain(ann.sign(driver, 1, "yes"));
  });

  it("cannot be forged, or moved to another voter or value", () => {
    const driver = after([PANEL, OPEN]);
    const signature = ann.sign(driver, 1, "no");
    const flipped = (at: number): string =>
      signature.slice(0, at) + (signature[at] === "0" ? "1" : "0") + signature.slice(at + 1);
    expect(driver.cli(`VOTE.CAST 1 ${ann.voter} no`)).toContain("needs SIGNATURE");
    for (const rest of [
      `${ann.voter} yes SIGNATURE ${signature}`,
      `${bob.voter} no SIGNATURE ${signature}`,
      ...[flipped(0), flipped(70), "0".repeat(128), "f".repeat(128)].map((each) => `${ann.voter} no SIGNATURE ${each}`),
    ])
      expect(driver.cli(`VOTE.CAST 1 ${rest}`)).toContain(MISMATCH);
    expect(driver.field(1, "cast")).toBe("0");
  });

  it("cannot be replayed on a later vote with the same terms", () => {
    const driver = after([PANEL, OPEN, OPEN]);
    expect(driver.cli(ann.ballot(driver, 1, "yes").replace("CAST 1", "CAST 2"))).toContain(MISMATCH);
  });

  // A member can show a voter one vote and have the cluster open another one under the same id.
  it.each([
    ["subject", [PANEL, OPEN.replace("ship", "sink")]],
    ["rule", [PANEL, OPEN.replace("THRESHOLD", "AGREE THRESHOLD")]],
    ["threshold", [PANEL, OPEN.replace("THRESHOLD 2", "THRESHOLD 1")]],
    ["command for approval", [PANEL, OPEN.replace("INCR a", "DECR a")]],
    ["command for rejection", [PANEL, OPEN.replace("INCR b", "DECR b")]],
    ["place of a command", [PANEL, OPEN.replace("ELSE ", "")]],
    ["panel", [PANEL.replace(" p ", " q "), OPEN.replace(" p ", " q ")]],
    ["revision of the panel", [PANEL, `${PANEL} eve`, OPEN]],
    ["database", [PANEL, `"\\x00\\x01" ${OPEN}`]],
  ])("does not count for a vote with another %s", (_, lines) => {
    const ballot = ann.ballot(after([PANEL, OPEN]), 1, "yes");
    expect(after([PANEL, OPEN]).cli(ballot)).toBe("open");
    expect(after(lines).cli(ballot)).toContain(MISMATCH);
  });

  it("does not count in a cluster that was restored from a backup, which keeps the earlier ballots", () => {
    const old = after([PANEL, OPEN]);
    old.cli(ann.ballot(old, 1, "yes"));
    const store = new MemoryStore();
    restoreAsNew(store, fastDigester, old.snapshot().pieces);
    const restored = new VoteDriver({ store, cluster: { ...clusterOf(1), id: "bb" } });
    expect(restored.cli(bob.ballot(old, 1, "yes"))).toContain(MISMATCH);
    expect(restored.cli(bob.ballot(restored, 1, "yes"))).toBe("approved");
  });

  it("counts the check of its signature as steps", () => {
    const driver = new VoteDriver({ config: { stepsPerCommand: 5000 } });
    for (const line of [PANEL, OPEN]) driver.cli(line);
    expect(driver.cli(ann.ballot(driver, 1, "yes"))).toContain("5000 steps");
  });
});

// Libraries differ on these cases. If an update of the library changes an answer, replicas of two versions diverge.
describe("the rules for unusual points", () => {
  const { n: ORDER, p: PRIME } = Point.CURVE();
  const hex = (value: bigint): string =>
    Buffer.from(value.toString(16).padStart(64, "0"), "hex").reverse().toString("hex");
  /** The Ed25519 point of order two, (0, -1). */
  const ORDER_TWO = Point.fromHex(hex(PRIME - 1n));
  const SECRET = 12_345n;
  const KEY = Point.BASE.multiply(SECRET);
  const NONCE = Point.BASE.multiply(777n);

  it.each([
    ["accept a plain signature", KEY.toHex(), SECRET, NONCE.toHex(), 777n, 0n, true],
    ["accept a nonce with a part of small order", KEY.toHex(), SECRET, NONCE.add(ORDER_TWO).toHex(), 777n, 0n, true],
    ["accept a key with a part of small order", KEY.add(ORDER_TWO).toHex(), SECRET, NONCE.toHex(), 777n, 0n, true],
    ["accept the neutral point as nonce", KEY.toHex(), SECRET, hex(1n), 0n, 0n, true],
    ["refuse a nonce that is not canonical", KEY.toHex(), SECRET, hex(PRIME + 1n), 0n, 0n, false],
    ["refuse a nonce with a negative zero", KEY.toHex(), SECRET, hex(1n + 2n ** 255n), 0n, 0n, false],
    ["refuse a scalar that is not reduced", KEY.toHex(), SECRET, NONCE.toHex(), 777n, ORDER, false],
    ["refuse a key that is no point", hex(2n), 0n, NONCE.toHex(), 777n, 0n, false],
  ])("%s", (_, key, secret, nonce, nonceSecret, excess, isAccepted) => {
    const driver = after([`PANEL.SET p VOTERS key:${key}`, "VOTE.OPEN p s 1000"]);
    const message = ballotMessage("aa", driver.field(1, "digest")!, `key:${key}`, "yes");
    const hash = createHash("sha512")
      .update(nonce + key, "hex")
      .update(message)
      .digest();
    const scalar = ((nonceSecret + BigInt(`0x${hash.reverse().toString("hex")}`) * secret) % ORDER) + excess;
    const reply = driver.cli(`VOTE.CAST 1 key:${key} yes SIGNATURE ${nonce}${hex(scalar)}`);
    expect(reply).toContain(isAccepted ? "approved" : MISMATCH);
  });
});
