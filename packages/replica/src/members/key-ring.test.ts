import { createHash } from "node:crypto";
import { toHex } from "@quorate/core";
import type { Logger } from "@quorate/server";
import { expect, it } from "vitest";
import { makeKeyPair } from "../crypto/keys.ts";
import { KeyRing } from "./key-ring.ts";

it("the hash of blocks is H of the specification, so a signature counts in one cluster only", () => {
  const genesisHash = new Uint8Array(32).fill(1);
  const content = Uint8Array.of(2, 3);
  const keys = new KeyRing({
    genesisHash,
    privateKey: makeKeyPair().privateKey,
    nextKey: undefined,
    logger: {} as Logger,
  });
  expect(toHex(keys.hash(content))).toBe(createHash("sha256").update(genesisHash).update(content).digest("hex"));
});
