// Graphs for the parts of the commit rule that random graphs rarely reach.
import { BYZANTINE } from "./block-cases.ts";
import { BlockWriter, type Credits, type Draft } from "./blocks.ts";
import { commandOf, Graph } from "./graphs.ts";
import { type Setup, Signers } from "./signers.ts";

const THREE: Setup = { stakes: [1, 1, 1], fault: { crash: 1, byzantine: 0 }, limits: { gcDepth: 4, weakDepth: 2 } };

/** Returns the blocks of the rounds from 1 to `rounds`. `draftOf` returns undefined if an author leaves a round out. */
function everyRound(
  members: number,
  rounds: number,
  draftOf: (author: number, round: number) => Omit<Draft, "author" | "round"> | undefined,
): Draft[] {
  return Array.from({ length: members * rounds }, (_, at) => ({
    author: at % members,
    round: 1 + Math.floor(at / members),
  })).flatMap((ref) => {
    const draft = draftOf(ref.author, ref.round);
    return draft === undefined ? [] : [{ ...ref, ...draft, strongParents: ref.round > 1 ? draft.strongParents : [] }];
  });
}

function graphOf(name: string, setup: Setup, drafts: readonly Draft[], credits?: Credits): Graph {
  const writer = new BlockWriter(new Signers(setup));
  return new Graph(
    name,
    writer.signers,
    drafts.map((draft) => writer.certify(writer.add(draft), [0, 1, 2])),
    credits,
  );
}

function silentMember(): Graph {
  const drafts = everyRound(2, 14, (author, round) => ({
    ...{ strongParents: [0, 1], time: round - 1 },
    tick: author === 0 && (round === 1 || round >= 10),
  }));
  // The last block has a lower round than the others.
  return graphOf("a member loses its slots with the credits of real clusters", { ...THREE, limits: {} }, [
    ...drafts,
    { author: 2, round: 1, strongParents: [] },
  ]);
}

/** No commit comes for longer than `gcDepth`, and then the others reference a chain of ticks that crosses the horizon. */
function hiddenChain(): Graph {
  const drafts = everyRound(3, 12, (author, round) => ({
    strongParents: author === 2 || round >= 11 ? [0, 1, 2] : [0, 1],
    tick: author === 2 && round <= 10,
  }));
  return graphOf("a chain of blocks crosses the horizon", THREE, drafts);
}

/**
 * Only the members 2 and 3 reference each other's blocks, but their slots decide each other, and so commit an anchor in round 2. The
 * anchors of member 0 in the rounds 5 and 6 lack that anchor in their histories, so only the horizon removes it from the covering.
 */
function hiddenAnchor(): Graph {
  const drafts = everyRound(5, 9, (author, round) => ({
    strongParents: author === 2 || author === 3 || round >= 8 ? [0, 1, 2, 3, 4] : [0, 1, 4],
    tick: author === 3 ? round === 2 : author === 0 && (round === 5 || round === 6),
  }));
  return graphOf(
    "an anchor of the covering reaches the horizon",
    { ...THREE, stakes: [1, 1, 1, 1, 1], fault: { crash: 2, byzantine: 0 } },
    drafts,
  );
}

/** Member 0 forgets its rider of round 2 in a crash. The parent of its next block is a new rider, which is no vote for the old one. */
function forgottenRider(): Graph {
  const all = [0, 1, 2];
  const rider = { author: 3, strongParents: all, payload: [commandOf("PING")] };
  return graphOf("a new rider is no vote for a forgotten one", THREE, [
    ...everyRound(3, 1, () => ({ strongParents: [] })),
    { ...rider, round: 2 },
    ...all.map((author) => ({ author, round: 2, strongParents: all, restarted: author === 0 })),
    { ...rider, round: 3 },
    { author: 0, round: 3, strongParents: all, sameRoundVotes: [0, 3] },
    { author: 1, round: 3, strongParents: [...all, 3] },
  ]);
}

/** The flag `restarted` matters only for rider slots, and a window has none. */
function restartInWindow(): Graph {
  const drafts = everyRound(3, 3, (author, round) => {
    if (author < 2) return { strongParents: [0, 1], tick: round === 2 };
    return round === 2 ? { strongParents: [0, 1], previous: 0, restarted: true } : undefined;
  });
  return graphOf("a restarted member has left a round of a window out", { ...THREE, window: 2 }, drafts);
}

/** In the last round, a quorum also votes for a block that the graph lacks. */
function byzantineWriter(): Graph {
  const all = [0, 1, 2];
  const drafts = everyRound(3, 3, (author, round) => ({
    ...{ strongParents: all, sameRoundVotes: round === 3 ? [...all, 3] : all },
    payload: author === 0 || round === 3 ? [commandOf("PING")] : [],
  }));
  return graphOf("a lone writer does not come first in Byzantine mode", BYZANTINE, drafts);
}

/** Each block of round 2 leaves out another parent, so only member 3 is in time in round 1. The owners need f + 1 stake. */
function lateMembers(): Graph {
  const others = [0, 1, 2];
  const drafts = everyRound(4, 5, (author, round) => {
    if (round === 1) return { strongParents: [] };
    const strongParents = round === 2 ? [author, (author + 1) % 3, 3] : others;
    return author < 3 ? { strongParents, sameRoundVotes: others, tick: round >= 4 } : undefined;
  });
  return graphOf("a member without credit owns slots in Byzantine mode", BYZANTINE, drafts, {
    slotDrop: 1,
    slotRegain: 4,
  });
}

export const scriptedGraphs = (): Graph[] =>
  [silentMember, hiddenChain, hiddenAnchor, forgottenRider, restartInWindow, byzantineWriter, lateMembers].map((make) =>
    make(),
  );
