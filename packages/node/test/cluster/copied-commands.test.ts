// A Byzantine member can copy a signed command from a proposal. So a replica must not promise that such a command is never applied.
import { ledgerService } from "@quorate/ledger";
import { bytesOf, EXPIRED, POSTPONED } from "@quorate/machine";
import { ClientCommand, type ClientCommandOptions, NO_OBSERVER } from "@quorate/replica/internals";
import { createResubmissions, type Outcome } from "@quorate/server";
import { atEnd } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it, vi } from "vitest";
import { LedgerDriver } from "../../../../services/ledger/test/module/driver.ts";
import { call, createLocalCluster } from "../../src/index.ts";

const REFUSED: Outcome = { kind: "refused", reason: "no-quorum" };
const BLOCK = { round: 1, author: 0 };
const WITH_LEDGER = new LedgerDriver().machine.commands;
const WITHOUT_LEDGER = new Driver({ modules: [ledgerService.module!] }).machine.commands;

const COPYABLE = [
  "ETH.SEND 0x02",
  "ONCE id eth.send 0x02",
  "TXN THEN 2 INCR a 2 ETH.SEND 0x02",
  "TXN.EXEC 0 4 EVALSHA 00 0 0x02",
  "RECEIPT.RUN tag ONCE id ETH.SEND 0x02",
  "TIMER.SET t 1 ETH.SEND 0x02",
  "VOTE.OPEN panel subject 1000 THEN 2 ETH.SEND 0x02",
  "EVAL source 0 0x02",
  "FCALL name 0 0x02",
];
const PLAIN = ["PING", "SET ETH.SEND 0x02", "ONCE id INCR a", "TXN THEN 2 INCR a"];

type End = (command: ClientCommand) => void;

function outcomeOf(
  line: string,
  end: End,
  { commands = WITH_LEDGER, isProposed = true, isSigned = false, pauseMsMax = 1 } = {},
): string | undefined {
  const resubmissions = createResubmissions({
    send: (_, answer) => answer(REFUSED),
    machine: { commands, isApplying: false, time: 0, rateLimitLeft: () => 1 },
    author: () => 0,
    now: () => 0,
    pausedMs: () => 1,
  });
  const options = { clock: { monotonic: () => 0 }, observer: NO_OBSERVER, refusal: () => REFUSED, resubmissions };
  const submission = {
    words: line.split(" ").map(bytesOf),
    user: "",
    notAfter: 1,
    pauseMsMax,
    ...(isSigned && { clientSignature: new Uint8Array(64) }),
  };
  let outcome: Outcome | undefined;
  const command = new ClientCommand(options as ClientCommandOptions, submission, (each) => (outcome = each));
  if (isProposed) command.proposed();
  end(command);
  return outcome?.kind;
}

const expire: End = (command) => command.reply(EXPIRED, 1, BLOCK);

it.for<[string, End]>([
  ["its block is not ordered", (command) => command.fail("not-applied")],
  ["it is postponed, and then refused", (command) => command.reply(POSTPONED, 1, BLOCK)],
  ["it expires in a pause, and is then refused", expire],
])("only a signed command that other members have seen has an unknown outcome if %s", ([, end]) => {
  for (const [line, isSigned] of [["PING", true] as const, ...COPYABLE.map((each) => [each, false] as const)]) {
    const outcomes = [true, false].map((isProposed) => outcomeOf(line, end, { isProposed, isSigned }));
    expect(outcomes, line).toEqual(["indeterminate", "refused"]);
  }
  for (const line of PLAIN) expect(outcomeOf(line, end), line).toBe("refused");
  for (const line of COPYABLE) expect(outcomeOf(line, end, { commands: WITHOUT_LEDGER }), line).toBe("refused");
});

it("the expiry of a command is an unknown outcome only if it may contain a transaction, which does not expire", () => {
  for (const line of COPYABLE) expect(outcomeOf(line, expire, { pauseMsMax: 0 }), line).toBe("indeterminate");
  for (const line of PLAIN) expect(outcomeOf(line, expire, { pauseMsMax: 0, isSigned: true }), line).toBe("reply");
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
