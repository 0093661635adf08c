// The CPU time of a step in the slowest transactions of the ledger, in the state machine alone. The operators need it to choose
// the step rate (docs/step-rate.md).
import {
  type Attack,
  codeAttacks,
  MeteredLedger,
  OPCODE_ATTACKS,
} from "../../services/ledger/test/module/step-attacks.ts";

const WARM_UP_ROUNDS = 2;
/** The quickest run counts, because other programs only make a run slower. */
const RUNS = 5;
const ROWS = 12;
/** A run has at least this many steps. */
const STEPS = { opcodes: 30_000, code: 600_000 };
const CODE = { JUMPDEST: ["00", "5b"], PUSH1: ["", "60ff50"], PUSH32: ["", `7f${"ff".repeat(32)}50`] } as const;

function nanosecondsOf(attack: Attack, stepsMin: number): number {
  const round = attack(new MeteredLedger());
  for (let left = WARM_UP_ROUNDS; left > 0; left--) for (const send of round()) send();
  const run = (): number => {
    let steps = 0;
    let microseconds = 0;
    while (steps < stepsMin) {
      const transactions = round();
      const start = process.threadCpuUsage();
      for (const send of transactions) steps += send();
      const { system, user } = process.threadCpuUsage(start);
      microseconds += system + user;
    }
    return (1000 * microseconds) / steps;
  };
  return Math.round(Math.min(...Array.from({ length: RUNS }, run)));
}

/** Returns the slowest transactions, beginning with the slowest one. */
export function benchLedgerSteps(): readonly object[] {
  const ofCode = Object.entries(CODE).flatMap(([opcode, [start, fill]]) =>
    Object.entries(codeAttacks(start, fill)).map(([name, attack]) => [`code of ${opcode}: ${name}`, attack] as const),
  );
  const rowsOf = (attacks: readonly (readonly [string, Attack])[], steps: number) =>
    attacks.map(([transaction, attack]) => ({ transaction, "ns for a step": nanosecondsOf(attack, steps) }));
  return [...rowsOf(Object.entries(OPCODE_ATTACKS), STEPS.opcodes), ...rowsOf(ofCode, STEPS.code)]
    .sort((left, right) => right["ns for a step"] - left["ns for a step"])
    .slice(0, ROWS);
}
