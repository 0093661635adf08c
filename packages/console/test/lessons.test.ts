import { describe, expect, it } from "vitest";
import { findConflict, survivors } from "../src/learn/counterexample.ts";
import { followWrite } from "../src/learn/one-write.ts";
import { parseRun, printRun } from "../src/simulation/link.ts";
import { Run } from "../src/simulation/run.ts";

const equal = (count: number) => Array.from({ length: count }, () => 1);
const isSafe = (members: number, quorum: number, byzantine = 0) =>
  findConflict({ stakes: equal(members), quorum, byzantine, groups: [[...Array(members).keys()]], isShrinking: false })
    .conflict === undefined;

describe("the counterexamples of the tour", () => {
  it("exist exactly for quorums that are no majority", () => {
    for (let members = 1; members <= 7; members++)
      for (let quorum = 1; quorum <= members; quorum++)
        expect(isSafe(members, quorum), `${quorum} of ${members}`).toBe(quorum > members / 2);
  });

  it("show that f Byzantine members need 3f + 1 members for a quorum that is safe and left when f are silent", () => {
    for (const byzantine of [1, 2])
      for (let members = 1; members <= 7; members++) {
        const works = members > byzantine && isSafe(members, members - byzantine, byzantine);
        expect(works, `${members} members, ${byzantine} Byzantine`).toBe(members >= 3 * byzantine + 1);
      }
  });

  it("show that groups that shrink their quorum accept different values", () => {
    const votes = {
      stakes: equal(5),
      quorum: 3,
      byzantine: 0,
      groups: [
        [0, 1, 2],
        [3, 4],
      ],
    };
    expect(findConflict({ ...votes, isShrinking: true }).conflict).toBeDefined();
    expect(findConflict({ ...votes, isShrinking: false }).conflict).toBeUndefined();
  });

  it("stop the heaviest members first", () => {
    expect(survivors([3, 1, 1, 1, 1], 3)).toEqual([1, 2, 3, 4]);
    expect(survivors(equal(5), 2)).toEqual([0, 1, 2]);
  });
});

it("the lesson on blocks shows a write with one vote, with two, and committed by three", () => {
  const states = followWrite().moments.map(([first]) => [first!.blocks[0]!.votes, first!.slots[0]]);
  expect(states).toEqual([
    [1, "open"],
    [2, "open"],
    [3, "direct"],
  ]);
});

describe("a link to a run", () => {
  const link = new URLSearchParams(
    "seed=9&stakes=1-1-1-1-1&crash=2&delay=20&clients=3&do=600.crash.1~800.write.2.SET a.b 1~900.cut.4~1500.start.1",
  );

  it("survives being parsed and printed", () => {
    const { actions, settings } = parseRun(link);
    expect(actions).toHaveLength(4);
    expect(new URLSearchParams(printRun(settings, actions)).toString()).toBe(link.toString());
  });

  it("ends in the same state each time, even if the run is watched in small steps", () => {
    const { actions, settings } = parseRun(link);
    const states = [7, 3000].map((stepMs) => {
      const run = new Run(settings, actions);
      for (let time = 0; time < 3000; time += stepMs) run.runUntil(time);
      run.runUntil(3000);
      return JSON.stringify([
        run.cluster.world.replicas.map(({ machine }) => machine.digest),
        run.results,
        run.writes,
        run.cluster.commits,
      ]);
    });
    expect(states[1]).toBe(states[0]);
    expect(JSON.parse(states[0]!)[2][0].reply).toBe("OK");
  });

  it("adds and removes members while the clients write", () => {
    const { actions, settings } = parseRun(
      new URLSearchParams("stakes=1-1-1&do=500.add.3~501.remove.1~3000.remove.0~4500.remove.0~4600.crash.3"),
    );
    const run = new Run(settings, actions);
    run.runUntil(4400);
    expect(run.members.map(({ name, state }) => `${name} ${state}`)).toEqual(["B ready", "C ready", "D ready"]);
    run.runUntil(6000);
    expect(run.members.map(({ name, state }) => `${name} ${state}`)).toEqual(["B ready", "C ready", "D down"]);
    expect(run.graph(5).at(-1)!.blocks).toHaveLength(3);
    expect(run.results.some(({ isAcknowledged, sentAt }) => isAcknowledged && sentAt > 5500)).toBe(true);
  });

  it("ignores what is invalid", () => {
    const { actions, settings } = parseRun(
      new URLSearchParams("stakes=0-x&crash=99&delay=-5&do=5.explode.1~x.crash.1~7.crash.9~8.crash.1"),
    );
    expect(settings).toMatchObject({ stakes: equal(5), fault: { crash: 2 }, delayMs: 1 });
    expect(actions).toEqual([{ at: 8, kind: "crash", member: 1 }]);
  });
});
