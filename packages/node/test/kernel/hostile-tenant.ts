// The commands with which the user of a tenant attacks a real cluster.
import { DEFAULT_CONFIG, OK, type Reply } from "@quorate/machine";
import { splitLine } from "@quorate/test-kit/driver";
import { EXAMPLES, userOf, type Words } from "./examples.ts";
import { BACKGROUND_LOADS, DEADLINE_LOADS } from "./loads.ts";
import { World } from "./world.ts";
import { inputsOf, productsOf } from "./worst.ts";

/**
 * A stand-in for the test state machine that runs no commands. It records the commands of `eve`, the user of the hostile tenant,
 * so that they can be sent to a real cluster.
 */
class Recorder extends World {
  readonly lines: Words[] = [];

  override all(user: string, commands: readonly Words[]): readonly Reply[] {
    if (user === "eve") this.lines.push(...commands);
    return commands.map(() => OK);
  }

  override as(user: string, line: string): string {
    this.all(user, [splitLine(line)]);
    return "OK";
  }
}

/**
 * Yields, forever, lists of commands with which a tenant causes as much work as it can. It alternates between two sorts. The
 * first sets up much background work, or has a cost that is the product of two large arguments. The second is derived from the
 * documented examples of the commands.
 */
export function* worstInputs(seed: number): Generator<readonly Words[], never> {
  const loads = Object.values({ ...DEADLINE_LOADS, ...BACKGROUND_LOADS }).filter(
    (load) => load.isOutsideTenants !== true,
  );
  const examples = EXAMPLES.filter((example) => userOf(example) === "eve" && example.command.blocks === undefined);
  const products = productsOf(DEFAULT_CONFIG);
  for (let turn = seed; ; turn++) {
    const recorder = new Recorder();
    recorder.filler = "x".repeat(turn % 2 === 0 ? DEFAULT_CONFIG.valueBytesMax : 100);
    loads[(turn >> 1) % loads.length]!.arm(recorder, "eve", turn % 2 === 0 ? 4 : 500);
    yield recorder.lines;
    yield [...products[turn % products.length]!.lines, ["FT.DROPINDEX", "numbers"]];
    for (let at = 0; at < 4; at++) {
      const inputs = inputsOf(examples[(97 * (4 * turn + at)) % examples.length]!, DEFAULT_CONFIG);
      yield inputs[turn % inputs.length]!.lines;
    }
  }
}
