import { OPERATORS_PANEL } from "@quorate/core";
import { clusterOf } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Key, VoteDriver } from "../../../../packages/machine/test/polls/fixtures.ts";
import { COUNTER, Wallet } from "../wallet.ts";
import { moduleFor } from "./driver.ts";

const OPERATORS = [1, 2, 3].map((seed) => new Key(seed));

function start(settings: object, byzantine = 1) {
  const operators = { keys: OPERATORS.map(({ voter }) => voter.slice(4)), threshold: 2 };
  const driver = new VoteDriver({
    cluster: { ...clusterOf(4, byzantine), operators },
    modules: [moduleFor([], settings)],
  });
  const alice = new Wallet(1);
  let votes = 0;
  return {
    driver,
    alice,
    send: (nonce: number, to: string = COUNTER) => driver.cli(`ETH.SEND ${alice.sign({ nonce, to }).raw} PARK`),
    /**
     * Opens a vote of the operators on an `ETH.PERMIT` command, which admits or blocks the account of Alice, and casts `ballots`
     * ballots in favor. Returns the state of the vote.
     */
    vote(words: string, ballots = 2): string | undefined {
      driver.cli(`VOTE.OPEN ${OPERATORS_PANEL} s 60000 THEN 4 ETH.PERMIT ${alice.address} ${words}`);
      votes++;
      return OPERATORS.slice(0, ballots)
        .map((key) => driver.cli(key.ballot(driver, votes, "yes")))
        .at(-1);
    },
  };
}

it("a vote blocks a sender and its parked transaction, and another vote admits it", () => {
  const { driver, alice, send, vote } = start({});
  expect([vote("SEND NO", 1), send(1)]).toEqual(["open", expect.stringContaining("parked")]);
  const first = ["ETH.SEND", alice.sign({ nonce: 0, to: COUNTER }).raw];
  driver.commit([first, OPERATORS[1]!.ballot(driver, 1, "yes").split(" ")]);
  driver.passDeadlines(100);
  expect(send(1)).toContain("not authorized to send");
  expect(driver.query(["ETH.QUERY", "quorate_getPermissions", `["${alice.address}"]`])).toMatchObject({
    value: '{"maySend":false,"mayDeploy":false}',
  });
  expect([vote("SEND YES"), send(1)]).toEqual(["approved", expect.stringContaining("success")]);
});

it("votes admit a sender and a deployer that the genesis does not list", () => {
  const { send, vote } = start({ senders: [], deployers: [] }, 0);
  expect(send(0, "0x")).toContain("not authorized to send");
  vote("SEND YES");
  expect(send(0, "0x")).toContain("not authorized to deploy");
  vote("DEPLOY YES");
  expect(send(0, "0x")).toContain("success");
});

it.each([0, 1])("one member cannot block a sender, with %i Byzantine members tolerated", (byzantine) => {
  const { driver, alice, send } = start({}, byzantine);
  const block = `ETH.PERMIT ${alice.address} SEND NO`;
  expect(driver.cli(block)).toContain("NOPERM only a vote of the operators");
  const attempts = [
    `VOTE.OPEN ${OPERATORS_PANEL} s 60000 THRESHOLD 1 THEN 4 ${block}`,
    `VOTE.OPEN ${OPERATORS_PANEL} s 1 ELSE 4 ${block}`,
    "PANEL.SET own VOTERS eve",
    `VOTE.OPEN own s 60000 THEN 4 ${block}`,
    ...[1, 2, 3].map((id) => `VOTE.CAST ${id} eve yes`),
    `TIMER.SET t 1 ${block}`,
    `TXN THEN 4 ${block}`,
  ];
  for (const line of attempts) driver.cli(line);
  if (driver.field(1, "panel") === OPERATORS_PANEL) driver.cli(OPERATORS[0]!.ballot(driver, 1, "yes"));
  driver.passDeadlines(100);
  expect(send(0)).toContain("success");
});
