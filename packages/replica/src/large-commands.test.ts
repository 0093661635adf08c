import { SIGNATURE_BYTES } from "@quorate/core";
import { bytesOf, DEFAULT_CONFIG, EXPIRED, OK, type Reply } from "@quorate/machine";
import type { Outcome, RunningReplica } from "@quorate/server";
import { expect, it } from "vitest";
import { submitInParts } from "./large-commands.ts";

const REFUSED: Outcome = { kind: "refused", reason: "recovering" };
const SIGNED = {
  session: { id: "s", sequence: 1, acknowledgedUpTo: 0 },
  clientSignature: new Uint8Array(SIGNATURE_BYTES),
};

it.each([
  ["refused if it is not signed", {}, "later", "refused"],
  ["refused if no part has left the replica", SIGNED, "immediately", "refused"],
  ["indeterminate if other members could copy it with its signature", SIGNED, "later", "indeterminate"],
])("a large command whose parts are refused is %s", async (_, fields, when, kind) => {
  const submit: RunningReplica["submit"] = (_, answer) =>
    when === "later" ? void setImmediate(answer, REFUSED) : answer(REFUSED);
  const options = { submit, pausedMs: () => 0, payloadBytesMax: 4096, config: DEFAULT_CONFIG, isCopyable: false };
  const words = ["SET", "k", "v".repeat(5000)].map(bytesOf);
  const outcome = new Promise((resolve) =>
    submitInParts(options, { words, user: "ada", notAfter: 1, ...fields }, resolve),
  );
  expect(await outcome).toMatchObject({ kind });
});

const replyOf = (reply: Reply): Outcome => ({ kind: "reply", reply, index: 1, block: undefined });
const FAILED = replyOf({ kind: "error", text: "ERR failed" } as Reply);

it.for<[string, string, Outcome, Outcome]>([
  ["a part is refused", "indeterminate", REFUSED, REFUSED],
  ["a part fails", "indeterminate", FAILED, FAILED],
  ["the last part is refused", "indeterminate", replyOf(OK), REFUSED],
  ["the last part expires", "indeterminate", replyOf(OK), replyOf(EXPIRED)],
  ["it runs and fails", "reply", replyOf(OK), FAILED],
])("if %s, a large command with a copyable one has the outcome %s", async ([, kind, ofPart, ofLast]) => {
  const submit: RunningReplica["submit"] = ({ words: [, , number, count] }, answer) =>
    void setImmediate(answer, count![0]! - number![0]! === 1 ? ofLast : ofPart);
  const options = { submit, pausedMs: () => 0, payloadBytesMax: 4096, config: DEFAULT_CONFIG, isCopyable: true };
  const words = ["ETH.SEND", "v".repeat(5000)].map(bytesOf);
  const outcome = new Promise((resolve) => submitInParts(options, { words, user: "ada", notAfter: 1 }, resolve));
  expect(await outcome).toMatchObject({ kind });
});
