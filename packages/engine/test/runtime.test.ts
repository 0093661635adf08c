// The order in which the runtime may act, on ports that are driven by hand.
import { expect, it } from "vitest";
import { decodeCheckpoint } from "../src/apply/checkpoints.ts";
import { HEADS, SYNC_DONE, WANT } from "../src/frame-kinds.ts";
import { decodeMessage, encodeMessage, GONE, MORE } from "../src/messages.ts";
import { ManualReplica } from "./manual-replica.ts";

it("a single member applies a command when its block is durable, not before", () => {
  const replica = new ManualReplica(0, 1);
  replica.finishSync();
  replica.iterate();
  const outcomes = replica.submit("a");
  replica.iterate();
  expect(replica.records).toHaveLength(1);
  expect(outcomes).toEqual([]);
  replica.finishSync();
  expect(outcomes).toEqual(["applied"]);
});

it("a block waits for the next commands of clients that were just answered, but not for long", () => {
  const replica = new ManualReplica(0, 1);
  const submit = (count: number) => {
    for (let at = 0; at < count; at++) replica.submit("a");
    replica.iterate();
  };
  replica.finishSync();
  replica.iterate();
  submit(10);
  replica.finishSync();
  submit(1);
  expect(replica.records).toHaveLength(1);
  submit(8);
  expect(replica.records).toHaveLength(2);
  replica.finishSync();
  submit(1);
  expect(replica.records).toHaveLength(2);
  replica.iterate();
  expect(replica.records).toHaveLength(3);
});

it("a member makes a checkpoint after 64 MiB of blocks", () => {
  const replica = new ManualReplica(0, 1);
  const command = "x".repeat(250 * 1024);
  for (let count = 0; count < 270; count++) {
    replica.submit(command);
    replica.iterate();
    replica.finishSync();
  }
  const [first] = replica.records.flatMap(({ bytes }) => decodeCheckpoint(bytes, 1) ?? []);
  expect(Math.floor((first!.point.index * command.length) / 2 ** 20)).toBe(64);
});

/** Starts two members of a three-member cluster, and runs them until they are linked and ready. */
function linkedPair() {
  const first = new ManualReplica(0, 3);
  const second = new ManualReplica(1, 3);
  const deliver = () => {
    for (const { frame, to } of first.sent.splice(0)) if (to === 1) second.runtime.receive(0, frame);
    for (const { frame, to } of second.sent.splice(0)) if (to === 0) first.runtime.receive(1, frame);
  };
  for (const replica of [first, second]) replica.finishSync();
  first.runtime.linkUp(1);
  second.runtime.linkUp(0);
  for (let step = 0; step < 5; step++) {
    for (const replica of [first, second]) replica.iterate();
    deliver();
  }
  expect(first.runtime.availability).toBe("ready");
  return { first, second, deliver };
}

it("a member counts as behind when the other member no longer has the missing blocks", () => {
  const { first } = linkedPair();
  const times = { wall: 1010, count: 0, majority: { wall: 0, count: 0 }, sentAt: 1, echo: 0, heldMs: 0 };
  first.runtime.receive(
    1,
    encodeMessage({
      kind: HEADS,
      rounds: [0, 5000, 5000],
      trips: [0, 0, 0],
      voter: { canVote: true, backlogMs: 0 },
      ...times,
      counters: {
        appliedIndex: 0,
        counterDecidedAt: 0,
        lacksCounts: false,
        isStuck: false,
        skipCount: 0,
      },
      digestIndex: 0,
      digest: "",
    }),
  );
  first.iterate();
  first.runtime.receive(1, encodeMessage({ kind: SYNC_DONE, outcome: GONE, position: 0 }));
  expect(first.runtime.status().roundsBehind).toBe(5000);
});

it("an own block leaves when it is durable, not before", () => {
  const { deliver, first, second } = linkedPair();
  const outcomes = first.submit("a");
  first.iterate();
  expect(first.records).toHaveLength(1);
  expect(first.blocksSent).toBe(0);
  first.finishSync();
  expect(first.blocksSent).toBe(1);
  deliver();
  second.iterate();
  second.finishSync();
  expect(second.applied).toEqual(["a"]);
  expect(outcomes).toEqual([]);
  deliver();
  first.iterate();
  expect(outcomes).toEqual(["applied"]);
});

it("blocks that a restart finds in the log count only after a sync", () => {
  const before = new ManualReplica(0, 1);
  before.finishSync();
  before.iterate();
  before.submit("a");
  before.iterate();
  const after = new ManualReplica(0, 1, { records: before.records });
  after.iterate();
  expect(after.applied).toEqual([]);
  after.finishSync();
  after.iterate();
  expect(after.applied).toEqual(["a"]);
});

it("commands and reads are refused until a quorum is linked, and after the runtime has stopped", () => {
  const replica = new ManualReplica(0, 3);
  replica.finishSync();
  replica.iterate();
  expect(replica.runtime.availability).toBe("no-quorum");
  expect(replica.submit("a")).toEqual(["not-applied"]);
  replica.runtime.stop();
  expect(replica.submit("b")).toEqual(["not-applied"]);
  expect(replica.runtime.availability).toBe("stopped");
});

it("commands wait while no quorum is linked, and are refused if that lasts", () => {
  const { first } = linkedPair();
  first.runtime.linkDown(1);
  first.iterate();
  const delayed = first.submit("a");
  first.iterate();
  expect(first.records).toHaveLength(0);
  first.runtime.linkUp(1);
  first.iterate();
  expect(first.records).toHaveLength(1);
  first.runtime.linkDown(1);
  first.iterate();
  const refused = first.submit("b");
  for (let step = 0; step < 1000; step++) {
    first.runtime.advanceTime(0);
    first.iterate();
  }
  expect([delayed, refused]).toEqual([[], ["not-applied"]]);
});

it("a command that is submitted while another one is answered gets an iteration", () => {
  const replica = new ManualReplica(0, 1);
  replica.finishSync();
  replica.iterate();
  const outcomes: string[] = [];
  const submit = (text: string, reply: () => void) =>
    replica.runtime.submit(new TextEncoder().encode(text), { reply, fail: (outcome) => outcomes.push(outcome) });
  submit("a", () => submit("b", () => outcomes.push("applied")));
  replica.iterate();
  replica.finishSync();
  replica.iterate();
  replica.finishSync();
  expect(outcomes).toEqual(["applied"]);
});

it("a member whose log lost own blocks recovers before it makes another one", () => {
  const { deliver, first, second } = linkedPair();
  first.submit("a");
  first.iterate();
  first.finishSync();
  deliver();
  second.iterate();
  const after = new ManualReplica(0, 3);
  after.finishSync();
  after.runtime.linkUp(1);
  second.runtime.linkDown(0);
  second.runtime.linkUp(0);
  for (const { frame, to } of second.sent.splice(0)) if (to === 0) after.runtime.receive(1, frame);
  after.iterate();
  expect(after.submit("b")).toEqual(["not-applied"]);
  expect([after.runtime.availability, after.blocksSent]).toEqual(["recovering", 0]);
});

it("a member that begins a recovery while its next block waits for commands takes no iterations without a reason", () => {
  const { deliver, first, second } = linkedPair();
  const outcomes = ["a", "b", "c"].map((text) => first.submit(text));
  while (outcomes[2]!.length === 0) {
    deliver();
    for (const replica of [first, second]) {
      replica.iterate();
      replica.finishSync();
    }
  }
  first.submit("d");
  first.iterate();
  const times = { wall: 1010, sentAt: 1, echo: 1, heldMs: 0, count: 0, majority: { wall: 0, count: 0 } };
  first.runtime.receive(
    1,
    encodeMessage({
      kind: HEADS,
      rounds: [9, 1, 0],
      trips: [0, 0, 0],
      voter: { canVote: true, backlogMs: 0 },
      ...times,
      counters: {
        appliedIndex: 0,
        counterDecidedAt: 0,
        lacksCounts: false,
        isStuck: false,
        skipCount: 0,
      },
      digestIndex: 0,
      digest: "",
    }),
  );
  const { iterations } = first.runtime.counters;
  for (let step = 0; step < 50; step++) first.iterate();
  expect(first.runtime.availability).toBe("recovering");
  expect(first.runtime.counters.iterations - iterations).toBeLessThan(10);
});

it("commands of a commit that the state machine cannot apply are answered when the runtime stops", () => {
  const replica = new ManualReplica(0, 1);
  replica.finishSync();
  replica.iterate();
  const outcomes = replica.submit("a");
  replica.iterate();
  replica.machine.apply = () => {
    throw new Error("the state is corrupt");
  };
  expect(() => replica.finishSync()).toThrow("corrupt");
  replica.runtime.stop();
  expect(outcomes).toEqual(["unknown"]);
});

it("a member that is behind asks another source if the first one never ends its answers", () => {
  const replica = new ManualReplica(0, 3);
  replica.finishSync();
  const times = { wall: 1000, count: 0, majority: { wall: 0, count: 0 }, sentAt: 1, echo: 1, heldMs: 0 };
  const heads = encodeMessage({
    kind: HEADS,
    rounds: [0, 9, 9],
    trips: [0, 0, 0],
    voter: { canVote: true, backlogMs: 0 },
    ...times,
    counters: {
      appliedIndex: 0,
      counterDecidedAt: 0,
      lacksCounts: false,
      isStuck: false,
      skipCount: 0,
    },
    digestIndex: 0,
    digest: "",
  });
  for (const peer of [1, 2]) {
    replica.runtime.linkUp(peer);
    replica.runtime.receive(peer, heads);
  }
  const asked = new Set<number>();
  let position = 0;
  for (let step = 0; step < 20_000 && asked.size < 2; step++) {
    replica.iterate();
    for (const { frame, to } of replica.sent.splice(0)) {
      if (decodeMessage(frame, 3)?.kind !== WANT) continue;
      asked.add(to);
      replica.runtime.receive(to, encodeMessage({ kind: SYNC_DONE, outcome: MORE, position: ++position }));
    }
  }
  expect([...asked]).toEqual([1, 2]);
});

it("a read waits until a long commit is applied, while iterations go on", () => {
  const replica = new ManualReplica(0, 1);
  replica.finishSync();
  replica.iterate();
  const submit = (...texts: readonly string[]) => {
    const outcomes = texts.map((text) => replica.submit(text));
    replica.iterate();
    replica.finishSync();
    return outcomes;
  };
  submit("a");
  submit("b");
  // The machine does two steps of this commit in an iteration.
  const commands = submit("c", "d", "e", "f", "g");
  const seen: number[] = [];
  replica.runtime.read({ ready: () => seen.push(replica.applied.length), fail: () => seen.push(-1) });
  replica.iterate();
  expect([replica.applied.length, seen]).toEqual([2, []]);
  for (let count = 0; count < 5; count++) replica.iterate();
  expect([commands.flat().length, seen]).toEqual([5, [7]]);
});

it("commits wait while too much of the state is not durable", () => {
  const replica = new ManualReplica(0, 1);
  replica.finishSync();
  replica.iterate();
  const { apply } = replica.machine;
  replica.machine.apply = () => "waiting";
  const outcomes = replica.submit("a");
  replica.iterate();
  replica.finishSync();
  const { iterations } = replica.runtime.counters;
  for (let count = 0; count < 5; count++) replica.iterate();
  // It does not ask again and again.
  expect([replica.applied, replica.runtime.counters.iterations]).toEqual([[], iterations]);
  replica.machine.apply = apply;
  replica.runtime.stateDurable(0);
  replica.iterate();
  expect(outcomes).toEqual(["applied"]);
});
