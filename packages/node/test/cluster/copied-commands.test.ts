// A Byzantine member can copy a signed command from a proposal. So a replica must not promise that such a command is never applied.
import { bytesOf, EXPIRED, POSTPONED, type ResubmissionOptions } from "@quorate/machine";
import { ClientCommand, type ClientCommandOptions, NO_OBSERVER } from "@quorate/replica/internals";
import { createResubmissions, type Outcome } from "@quorate/server";
import { atEnd } from "@quorate/test-kit";
import { expect, it, vi } from "vitest";
import { call, createLocalCluster } from "../../src/index.ts";

const REFUSED: Outcome = { kind: "refused", reason: "no-quorum" };
const COMMANDS = new Map([
  ["eth.send", { name: "ETH.SEND", flags: ["copyable"] }],
]) as unknown as ResubmissionOptions["machine"]["commands"];

function outcomeOf(
  kind: "signed" | "copyable" | "unsigned",
  isProposed: boolean,
  end: (command: ClientCommand) => void,
): string | undefined {
  const resubmissions = createResubmissions({
    send: (_, answer) => answer(REFUSED),
    machine: { commands: COMMANDS, isApplying: false, time: 0, rateLimitLeft: () => 1 },
    author: () => 0,
    now: () => 0,
    pausedMs: () => 1,
  });
  const options = { clock: { monotonic: () => 0 }, observer: NO_OBSERVER, refusal: () => REFUSED, resubmissions };
  const submission = {
    words: [bytesOf(kind === "copyable" ? "ETH.SEND" : "PING")],
    user: "",
    notAfter: 1,
    pauseMsMax: 1,
    ...(kind === "signed" && { clientSignature: new Uint8Array(64) }),
  };
  let outcome: Outcome | undefined;
  const command = new ClientCommand(options as ClientCommandOptions, submission, (each) => (outcome = each));
  if (isProposed) command.proposed();
  end(command);
  return outcome?.kind;
}

it.for<[string, (command: ClientCommand) => void]>([
  ["its block is not ordered", (command) => command.fail("not-applied")],
  ["it is postponed, and then refused", (command) => command.reply(POSTPONED, 1, { round: 1, author: 0 })],
  ["it expires in a pause, and is then refused", (command) => command.reply(EXPIRED, 1, { round: 1, author: 0 })],
])("only a signed command that other members have seen has an unknown outcome if %s", ([, end]) => {
  for (const kind of ["signed", "copyable"] as const)
    expect([outcomeOf(kind, true, end), outcomeOf(kind, false, end)]).toEqual(["indeterminate", "refused"]);
  expect(outcomeOf("unsigned", true, end)).toBe("refused");
});

it.for([0, 1])(
  "the engine reports the proposal of a command only if it tolerates Byzantine members (%i)",
  async (byzantine) => {
    const proposed = vi.spyOn(ClientCommand.prototype, "proposed");
    atEnd(() => proposed.mockRestore());
    const cluster = await createLocalCluster({ replicas: 3 + byzantine, byzantine });
    atEnd(() => cluster.close());
    await call(cluster.replica(0), "SET", "k", "v");
    expect(proposed.mock.calls.length > 0).toBe(byzantine > 0);
  },
);
