import { SIGNATURE_BYTES } from "@quorate/core";
import { bytesOf, DEFAULT_CONFIG } from "@quorate/machine";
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
  const options = { submit, pausedMs: () => 0, payloadBytesMax: 4096, config: DEFAULT_CONFIG };
  const words = ["SET", "k", "v".repeat(5000)].map(bytesOf);
  const outcome = new Promise((resolve) =>
    submitInParts(options, { words, user: "ada", notAfter: 1, ...fields }, resolve),
  );
  expect(await outcome).toMatchObject({ kind });
});
