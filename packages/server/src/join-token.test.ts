import { expect, it } from "vitest";
import { keyOfSeed, parseJoinToken, printJoinToken } from "./join-token.ts";

const token = {
  seed: Buffer.alloc(32, 7),
  genesisHash: Buffer.alloc(32, 9),
  epoch: 12,
  certificatesHash: Buffer.alloc(32, 5),
  name: "db-4",
  addresses: [
    { host: "10.0.0.1", port: 9001 },
    { host: "::1", port: 9002 },
  ],
};

it("a token is one word that keeps all its fields", () => {
  const text = printJoinToken(token);
  expect(text).toMatch(/^\w[\w-]{120,185}$/);
  expect(parseJoinToken(text)).toEqual(token);
  expect(keyOfSeed(token.seed).asymmetricKeyType).toBe("ed25519");
});

it("a token that is cut off is refused", () => {
  const text = printJoinToken(token);
  for (let length = 0; length < text.length; length++) expect(parseJoinToken(text.slice(0, length))).toBeUndefined();
});
