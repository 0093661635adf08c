// The graphs of a run of the simulator, one for each epoch, with the commits that its replicas have applied.
import {
  createCommittee,
  DEFAULT_LIMITS,
  decodeEpochCertificate,
  FORMAT_VERSION,
  LEVEL_MAX,
  toHex,
} from "@quorate/core";
import { checkAgreement, randomMemberScenario, randomScenario, ScenarioRun } from "@quorate/sim";
import type { AppliedCommit } from "@quorate/sim/world";
import { Block, isProposal, readWord } from "../../src/dag/block.ts";
import { blocksIn } from "../../src/dag/block-record.ts";
import { DEFAULT_RULES } from "../../src/options.ts";
import { genesisFile } from "./signers.ts";

/**
 * The number of rounds in a simulated run whose blocks and commits are recorded as test data. It is larger than the smallest
 * `gcDepth` that the random scenarios use, so that the horizon advances in some runs.
 */
const ROUNDS = 30;
const SIZES = [3, 4, 4, 4, 5, 5, 7];

export function recordRun(seed: number) {
  const options = { replicas: SIZES[seed % SIZES.length]!, rounds: ROUNDS };
  const drawn = (seed % 4 === 0 ? randomMemberScenario : randomScenario)(seed, options);
  // The run ends soon after its faults, even if clients still wait.
  const ending = { operations: 10, calmMs: drawn.calmMs / 5, boundMs: drawn.calmMs };
  const window = seed % 3 === 2 && drawn.fault.byzantine === 0 ? 4 : 1;
  const run = new ScenarioRun({ ...drawn, ...ending, window, workload: { ...drawn.workload, attempts: 1 } }, { seed });
  const logged: { readonly member: number; readonly bytes: Uint8Array }[] = [];
  for (const { disk, self } of run.world.replicas) {
    const append = disk.append.bind(disk);
    disk.append = (round, record) => {
      for (const bytes of blocksIn(record)) if (!isProposal(bytes)) logged.push({ member: self, bytes });
      return append(round, record);
    };
  }
  const commits: AppliedCommit[] = [];
  run.recorder.onCommit = (commit) => commits.push(commit);
  run.run();
  const agreement = checkAgreement(run.recorder.logs);
  if (agreement.kind === "violated") throw new Error(`seed ${seed}: ${agreement.report}`);
  const isAtRest = run.quietAt !== undefined && drawn.adversaries.members.length === 0;
  run.recorder.onCommit = () => undefined;
  // The blocks behind the last commit must reach another member.
  if (!isAtRest) run.world.events.runUntil(run.now + drawn.calmMs / 2);

  const { first } = run.world;
  const { gcDepth, payloadBytesMax, slotDrop, slotRegain, weakDepth } = { ...DEFAULT_RULES, ...drawn.rules };
  const limits = { ...DEFAULT_LIMITS, gcDepth, payloadBytesMax, weakDepth };
  const genesis = genesisFile({
    members: first.members,
    fault: first.fault,
    window: first.window,
    clusterId: "00".repeat(16),
    formatVersion: FORMAT_VERSION,
    counts: "0123456789abcdef",
    level: LEVEL_MAX,
    limits,
  });
  const certificates = run.replicas
    .map(({ disk }) => disk.certificates)
    .reduce((a, b) => (b.length > a.length ? b : a));
  const epochs = [first, ...certificates.map((bytes) => decodeEpochCertificate(bytes)!.next)];
  const graphs = epochs.map((epoch, number) => {
    const authorOf = (member: number): number => epoch.members.findIndex((one) => one.number === member);
    const { stakes, thresholds } = createCommittee(epoch);
    // A crash can lose an own block. So it counts only with a certificate, or if its author needs no other member.
    const countsOwn = (author: number): boolean => epoch.fault.byzantine > 0 || stakes[author]! >= thresholds.quorum;
    const blocks = logged
      .filter(({ bytes }) => readWord(bytes, 4) === number)
      .flatMap(({ bytes, member }) => {
        const block = new Block(bytes, epoch.members.length);
        return block.member !== authorOf(member) || countsOwn(block.member) ? block : [];
      });
    const last = epochs[number + 1]?.start ?? Number.POSITIVE_INFINITY;
    return {
      name: `seed ${seed}, epoch ${number}`,
      // The epoch certificate discards the later commits, and Byzantine members or clients may still write when the run ends.
      mayHaveMoreCommits: number < certificates.length || !isAtRest,
      genesis,
      epochs: certificates.slice(0, number).map(toHex),
      slotDrop,
      slotRegain,
      blocks: distinct(blocks).map(({ bytes }) => toHex(bytes!)),
      commits: commits
        .filter(({ index }) => index > epoch.start && index <= last)
        .map(({ blocks, digest, index, time }) => ({
          ...{ index, time, digest },
          blocks: blocks.map(({ author, round }) => [round, authorOf(author)]),
        })),
    };
  });
  return graphs.filter(({ commits }) => commits.length > 0);
}

/**
 * Removes duplicate blocks, and sorts parents before children. It keeps the last copy of each block, and prefers a copy with a
 * certificate.
 */
function distinct(blocks: readonly Block[]): Block[] {
  const copies = blocks.toSorted(
    (a, b) => a.round - b.round || Number(b.isRider) - Number(a.isRider) || Number(b.isStripped) - Number(a.isStripped),
  );
  return [...new Map(copies.map((block) => [`${block.round} ${block.author}`, block])).values()];
}
