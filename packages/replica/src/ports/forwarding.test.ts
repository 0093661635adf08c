import { encodeCommand, encodeUtf8 } from "@quorate/core";
import type { Forwarded } from "@quorate/engine";
import type { RunningReplica, Submission } from "@quorate/server";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { execute, failed, outcomeOf } from "./forwarding.ts";

const { commands } = new Driver().machine;
const NAMES = { find: (name: Uint8Array) => commands.get(Buffer.from(name).toString().toLowerCase()) };

/**
 * Lets a member process a command that an observer forwards for this user, and returns a list of the member's actions and answers.
 */
function forward(user: string, refusal?: string, line = "SET a 1", origins = new Set<unknown>()): readonly unknown[] {
  const events: unknown[] = [];
  const replica = {
    epoch: { fault: { byzantine: 0 } },
    pressure: "none",
    submit({ origin }: Submission) {
      origins.add(origin);
      events.push("writes");
    },
    connections: { names: NAMES, signedCommands: { submit: () => events.push("checks the signature") } },
  };
  const words = line.split(" ").map(encodeUtf8);
  const command = encodeCommand({ words, user, notAfter: 1, session: undefined, clientSignature: undefined });
  const answer = (result: Forwarded) => events.push(outcomeOf(result));
  execute(replica as unknown as RunningReplica, ["edge"], command, answer, () =>
    refusal ? failed(refusal) : undefined,
  );
  return events;
}

it("a member writes an observer's command for a user only after the check of signed commands", () => {
  expect([forward(""), forward("ann")]).toEqual([["writes"], ["checks the signature"]]);
});

it("a member answers a command above the observer's limit, and does not write it", () => {
  expect(forward("", "NOPERM too many")).toMatchObject([{ reply: { kind: "error", text: "NOPERM too many" } }]);
});

it("forwarded commands keep their order, and no report shares their origin or that of the member's own reports", () => {
  const origins = new Set<unknown>([undefined]);
  const lines = ["SET a 1", "PART id 0 2 x", "SUBSCRIBERS.REPORT edge a 1 0", "MEMBER.READY 1 1 x"];
  const counts = lines.map((line) => {
    expect(forward("", undefined, line, origins)).toEqual(["writes"]);
    return origins.size;
  });
  expect(counts).toEqual([2, 2, 3, 4]);
});
