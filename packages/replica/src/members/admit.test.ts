import type { Outcome } from "@quorate/server";
import { expect, it } from "vitest";
import { makeKeyPair } from "../crypto/keys.ts";
import { type AdmitOptions, admit } from "./admit.ts";
import { joinWords } from "./signed-words.ts";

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

it("a ready member that has not yet applied an invitation accepts its token", async () => {
  const [token, { privateKey }] = [makeKeyPair(), makeKeyPair()];
  const invitations: object[] = [];
  const answer = (done: (outcome: Outcome) => void): void =>
    done({ kind: "reply", reply: { kind: "integer", value: 3 } } as Outcome);
  const replica = {
    ready: () => ({ ready: true }),
    now: () => 0,
    // A read waits for the earlier writes.
    read(_: unknown, done: (outcome: Outcome) => void) {
      invitations.push({ name: "d", number: 3, publicKey: token.publicKey, expiresAt: 1 });
      answer(done);
    },
    submit: (_: unknown, done: (outcome: Outcome) => void) => answer(done),
  };
  const roster = () => ({ members: [], learners: [], observers: [], invitations: [...invitations] });
  const options = { replica, roster, cluster: { id: "", verify: () => true } } as unknown as AdmitOptions;
  const joiner = { name: "d", address: "d:9001", genesisHash: new Uint8Array(32), privateKey, token: token.privateKey };
  expect(await admit(options, { kind: "join", words: joinWords(joiner) })).toEqual({ reply: "3" });
});
