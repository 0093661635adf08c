import type { Outcome } from "@quorate/server";
import { expect, it } from "vitest";
import { makeKeyPair } from "../crypto/keys.ts";
import { type AdmitOptions, admit } from "./admit.ts";
import { joinWords } from "./signed-words.ts";

const USERS = [["admin"]];
const OPEN = { publicKey: Uint8Array.of(0xab), expiresAt: 11 };

function optionsOf(invitations: readonly object[], replica: object = {}): AdmitOptions {
  return {
    replica: {
      genesis: { users: USERS },
      epoch: { members: [] },
      now: () => 10,
      status: () => ({ level: {} }),
      ready: () => ({ ready: true }),
      read: (_: unknown, answer: (outcome: object) => void) => answer({ kind: "reply" }),
      ...replica,
    },
    roster: () => ({ invitations }),
    description: { genesis: "genesis", addresses: new Map() },
  } as unknown as AdmitOptions;
}

it.each([
  { users: USERS, areMembersSelected: false, tokenKey: undefined, piece: undefined },
  { users: USERS, areMembersSelected: false, tokenKey: "cd", piece: undefined },
  { users: USERS, areMembersSelected: false, tokenKey: "ab", piece: "genesis" },
  { users: USERS, areMembersSelected: true, tokenKey: "cd", piece: "genesis" },
  { users: undefined, areMembersSelected: false, tokenKey: undefined, piece: "genesis" },
])("a genesis with users goes only to an invited joiner, unless stake selects the members: %j", async (given) => {
  const { areMembersSelected, piece, tokenKey, users } = given;
  const options = optionsOf([OPEN], { genesis: { users }, areMembersSelected });
  const answer = await admit(options, { kind: "describe", from: 0, tokenKey });
  expect(answer).toEqual(piece === undefined ? { error: expect.any(String) } : expect.objectContaining({ piece }));
});

it("a ready member that has not yet applied an invitation accepts its token", async () => {
  const token = makeKeyPair();
  const { privateKey } = makeKeyPair();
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

const DESCRIBE = { kind: "describe", from: 0, tokenKey: "ab" };

it("a member refuses an expired or unknown token finally, but only if it is ready", async () => {
  const final = { error: expect.stringMatching(/^ERR the token is used, cancelled or expired/) };
  expect(await admit(optionsOf([{ ...OPEN, expiresAt: 10 }]), DESCRIBE)).toEqual(final);
  expect(await admit(optionsOf([]), DESCRIBE)).toEqual(final);
  const unready = optionsOf([], { ready: () => ({ ready: false }) });
  expect(await admit(unready, DESCRIBE)).toEqual({ error: expect.stringMatching(/^NOQUORUM/) });
});

it("a member that lacks the invitation reads before it answers", async () => {
  const invitations: object[] = [];
  const read = (_: unknown, answer: (outcome: object) => void): void => {
    invitations.push(OPEN);
    answer({ kind: "reply" });
  };
  expect(await admit(optionsOf(invitations, { read }), DESCRIBE)).toMatchObject({ piece: "genesis" });
});
