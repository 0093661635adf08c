import { expect, it } from "vitest";
import { type AdmitOptions, admit } from "./admit.ts";

const USERS = [["admin"]];

it.each([
  { users: USERS, areMembersSelected: false, tokenKey: undefined, piece: undefined },
  { users: USERS, areMembersSelected: false, tokenKey: "cd", piece: undefined },
  { users: USERS, areMembersSelected: false, tokenKey: "ab", piece: "genesis" },
  { users: USERS, areMembersSelected: true, tokenKey: "cd", piece: "genesis" },
  { users: undefined, areMembersSelected: false, tokenKey: undefined, piece: "genesis" },
])("a genesis with users goes only to an invited joiner, unless stake selects the members: %j", async (given) => {
  const { areMembersSelected, piece, tokenKey, users } = given;
  const options = {
    replica: { genesis: { users }, areMembersSelected, epoch: { members: [] }, status: () => ({ level: {} }) },
    roster: () => ({ invitations: [{ publicKey: Uint8Array.of(0xab) }] }),
    description: { genesis: "genesis", addresses: new Map() },
  } as unknown as AdmitOptions;
  const answer = await admit(options, { kind: "describe", from: 0, tokenKey });
  expect(answer).toEqual(piece === undefined ? { error: expect.any(String) } : expect.objectContaining({ piece }));
});
