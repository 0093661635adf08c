import { type Change, firstEpoch } from "@quorate/core";
import { expect, it } from "vitest";
import type { MemberStatus } from "../runtime-interface.ts";
import { laggingMembers } from "./lagging-members.ts";

const STATUSES: Readonly<Record<string, Partial<MemberStatus>>> = {
  current: { linked: true, canVote: true, backlogMs: 1500 },
  slow: { linked: true, canVote: true, backlogMs: 1501 },
  behind: { linked: true, canVote: false, backlogMs: 0 },
  new: { linked: true, canVote: false },
  down: { linked: false, canVote: false },
};

const remove = (number: number): Change => ({ kind: "remove", number });
const WINDOW: Change = { kind: "window", window: 4 };
const ADD: Change = {
  kind: "put",
  member: { number: 9, name: "m9", stake: 1, publicKey: Uint8Array.of(9), address: "", directory: "" },
};

it.each<[members: string, changes: readonly Change[], lagging: readonly number[]]>([
  ["current current slow", [WINDOW], []],
  ["current current slow", [ADD], []],
  ["current current slow", [remove(2)], []],
  ["current current slow", [remove(0)], [2]],
  ["current current behind", [remove(0)], [2]],
  ["current current new", [remove(0)], []],
  ["down current slow", [], [2]],
  ["down current slow", [{ ...ADD, replaces: 0 }], [2]],
  ["down current slow", [remove(2)], [2]],
  ["down current slow", [remove(0), remove(1), remove(2)], []],
  ["down down slow", [WINDOW], []],
  ["current slow slow", [WINDOW], [1, 2]],
  ["down current current current slow", [remove(0)], []],
  ["down current current current slow", [remove(1)], [4]],
])("with the members %s, the changes %j wait for %j", (members, changes, lagging) => {
  const words = members.split(" ");
  const epoch = firstEpoch({
    fault: { crash: (words.length - 1) >> 1, byzantine: 0 },
    members: words.map((_, at) => ({ name: `m${at}`, stake: 1, publicKey: Uint8Array.of(at) })),
  });
  const statuses = words.map((word) => STATUSES[word] as MemberStatus);
  expect(laggingMembers(epoch, statuses, changes).map(({ number }) => number)).toEqual(lagging);
});
