import { encodeCommand, encodeUtf8 } from "@quorate/core";
import type { Forwarded } from "@quorate/engine";
import type { RunningReplica, Submission } from "@quorate/server";
import { expect, it } from "vitest";
import { execute, failed, outcomeOf } from "./forwarding.ts";

/**
 * Lets a member process a command that an observer forwards for this user, and returns a list of the member's actions and answers.
 */
function forward(user: string, refusal?: string, line = "SET a 1"): readonly unknown[] {
  const events: unknown[] = [];
  const replica = {
    epoch: { fault: { byzantine: 0 } },
    pressure: "none",
    submit: ({ origin }: Submission) => events.push(origin === undefined ? "writes" : "writes with an origin"),
    connections: { signedCommands: { submit: () => events.push("checks the signature") } },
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

it("a forwarded report of subscribers does not share the origin of the member's own reports", () => {
  expect(forward("", undefined, "SUBSCRIBERS.REPORT edge a 1 0")).toEqual(["writes with an origin"]);
});
