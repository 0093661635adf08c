// Two members send commands as fast as they can. One is honest. The other one is Byzantine: it ignores its rate limit, and the
// postponement of its commands. The check counts the bytes of their committed blocks.
import { encodeCommand, type MemberNumber } from "@quorate/core";
import { BLOCK_KIND, isProposal, readWord } from "@quorate/engine/internals";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat } from "./expect.ts";

const QUIET = 0;
const HONEST = 2;
const BYZANTINE = 3;
const SHARE_BYTES_PER_SECOND = 100_000;
const BURST_BYTES = 20_000;
const PAYLOAD_BYTES_MAX = 10_000;
const FLOOD_MS = 3_000;
/**
 * The minimum number of replies for the one client of a lightly loaded member, while two other members flood the cluster with
 * commands. Without the flood, that client gets about 160.
 */
const QUIET_REPLIES_MIN = 120;
const SHARE_BYTES = (SHARE_BYTES_PER_SECOND * FLOOD_MS) / 1000;
/**
 * An upper bound for the bytes of commands that an honest member signs for one author while the scenario floods the cluster with
 * commands (`FLOOD_MS`). The scenario fails if the Byzantine member gets more bytes into the log than is possible when the honest
 * members keep to this bound.
 */
const SIGNED_BYTES_MAX = 1.25 * SHARE_BYTES + 2 * BURST_BYTES + PAYLOAD_BYTES_MAX;

const setOf = (id: number, bytes: number): Uint8Array =>
  encodeCommand({
    words: wordsOf(["SET", "key", `${id}`.padEnd(bytes, "x")]),
    notAfter: 2 ** 46,
    session: undefined,
    user: "",
    clientSignature: undefined,
  });

const isFlooding = (run: ScenarioRun): boolean => run.now - run.clientsAt < FLOOD_MS;

function add(run: ScenarioRun, name: string, amount: number): number {
  const sum = (run.notes.get(name) ?? 0) + amount;
  run.note(name, sum);
  return sum;
}

/**
 * Acts as one client that sends commands of the given size to a member, each after the answer to the previous one, until
 * `FLOOD_MS` have passed since the clients started.
 */
function repeat(run: ScenarioRun, member: MemberNumber, bytes: number): void {
  if (!isFlooding(run)) return;
  run.world.replicas[member]!.submit(setOf(add(run, "commands", 1), bytes), ({ kind }) => {
    if (kind === "reply") add(run, `replies of m${member}`, 1);
    run.after(1, () => repeat(run, member, bytes));
  });
}

export const fullBlocks: Scenario = defineScenario({
  name: "full-blocks",
  about: "a Byzantine member fills its blocks; the log takes little more than its rate limit, and the others go on",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  adversaries: { members: [BYZANTINE], behaviours: [], tuning: { payloadBurstBytes: Number.POSITIVE_INFINITY } },
  rules: { payloadBytesMax: PAYLOAD_BYTES_MAX },
  tuning: { payloadBurstBytes: BURST_BYTES, payloadBytesPerSecondMin: 1 },
  delays: { kind: "even", from: 1, to: 5 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  // The machine's rate limit has accumulated more bytes than the run uses, so the machine postpones nothing.
  uses: machineWorkload({ exercises: [], config: { bytesPerSecond: 4 * SHARE_BYTES_PER_SECOND } }),
  chaosMs: [FLOOD_MS, FLOOD_MS],
  script(run) {
    run.recorder.onCommit = ({ blocks }) => {
      if (!isFlooding(run)) return;
      for (const { author, payload } of blocks)
        for (const { length } of payload) add(run, `bytes of m${author}`, length);
    };
    repeat(run, QUIET, 1);
    for (let client = 0; client < 16; client++) for (const member of [HONEST, BYZANTINE]) repeat(run, member, 3000);
  },
  check(run) {
    const bytes = run.notes.get(`bytes of m${BYZANTINE}`) ?? 0;
    return [
      ...expectThat(bytes <= SIGNED_BYTES_MAX, "safety", `flood: the log has ${bytes} bytes of the Byzantine member`),
      ...expectNote(run, `bytes of m${HONEST}`, { least: 0.8 * SHARE_BYTES, most: SHARE_BYTES + 2 * BURST_BYTES }),
      ...expectNote(run, `replies of m${QUIET}`, { least: QUIET_REPLIES_MIN }),
    ];
  },
});

/**
 * A variant of the scenario `fullBlocks`, in which a Byzantine member ignores its rate limit. Here it also withholds each
 * proposal from one of the three honest members, in turn. The signatures of the other two suffice for a certificate. An honest
 * member counts only the blocks that it signs against the author's rate limit, so each of them misses some blocks, and more bytes
 * get into the log.
 */
export const fullBlocksInTurn: Scenario = {
  ...fullBlocks,
  name: "full-blocks-in-turn",
  about:
    "a Byzantine member fills its blocks, and leaves out each signer in turn; the log takes less than twice its rate limit",
  script(run) {
    run.world.network.tamper = (frame, from, to) =>
      from === BYZANTINE && frame[0] === BLOCK_KIND && isProposal(frame) && isLeftOut(frame, to) ? undefined : frame;
    const rounds: number[] = [];
    const isLeftOut = (frame: Uint8Array, to: MemberNumber): boolean => {
      const round = readWord(frame, 8);
      if (!rounds.includes(round)) rounds.push(round);
      return isFlooding(run) && rounds.indexOf(round) % 3 === to;
    };
    fullBlocks.script!(run);
  },
  check(run) {
    const bytes = run.notes.get(`bytes of m${BYZANTINE}`) ?? 0;
    return expectThat(
      bytes <= 1.5 * SIGNED_BYTES_MAX,
      "safety",
      `flood: the log has ${bytes} bytes of the Byzantine member`,
    );
  },
};
