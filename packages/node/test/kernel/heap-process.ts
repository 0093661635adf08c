// Runs the worst inputs on a machine with a sixteenth of the default limits, and prints the name of each before it runs.
import { DEFAULT_CONFIG } from "@quorate/machine";
import { copiesOf, EXAMPLES, userOf } from "./examples.ts";
import { BACKGROUND_LOADS, DEADLINE_LOADS, hostileUserOf } from "./loads.ts";
import { OffHeapStore } from "./off-heap-store.ts";
import { DUE_MS, World } from "./world.ts";
import { type Input, inputsOf, productsOf } from "./worst.ts";

const [stride = 1, seed = 0] = process.argv.slice(2).map(Number);

const SCALED = /Bytes(PerCommand|PerCommit)$|^(value|command|part|reply)BytesMax|^stepsPer(Command|Query|Commit)/;
const CONFIG = {
  ...DEFAULT_CONFIG,
  ...Object.fromEntries(
    Object.entries(DEFAULT_CONFIG).flatMap(([name, limit]) => (SCALED.test(name) ? [[name, limit / 16]] : [])),
  ),
};
/**
 * The number of copies of a worst-case input that the test runs, each on its own keys. If a state machine kept the large values
 * of this many copies in memory at once, they would exceed the heap.
 */
const COPIES = 160;

function start(name: string): World {
  console.log(name);
  return new World(CONFIG, new OffHeapStore());
}

function finish(world: World): void {
  world.time += 2 * DUE_MS;
  for (let commits = 0; commits < 50 && (world.nextDeadline ?? Infinity) <= world.time; commits++) world.commit([]);
  if (world.machine.stats.suspended > 0) throw new Error(world.read("", "WORK.LIST"));
}

/**
 * The kinds of input of which the test has already run many copies, so that it does so only once for each kind. A kind is a
 * command family together with the argument that was made long.
 */
const copied = new Set<string>();

/**
 * Runs a worst-case input on a new state machine, to check that it fits into the heap. Its last command runs alone, then as a
 * query, and then eight times in one commit. If the input has a long argument and sets a deadline, many copies of it run too, so
 * that their deadlines are due together.
 */
function run({ lines, name }: Input, user: string, family: string): void {
  const world = start(name);
  const last = lines.at(-1)!;
  const replies = lines.map((words) => world.all(user, [words])[0]!);
  world.user = user;
  world.query(last);
  if (replies.at(-1)!.kind !== "error") world.commit(Array.from({ length: 8 }, () => last));
  const group = family + name.slice(name.lastIndexOf(": "));
  const isKept = replies.every(({ kind }) => kind !== "error") && world.entries().some(([key]) => key[0] === "x");
  if (isKept && name.includes(": long ") && !copied.has(group)) {
    copied.add(group);
    for (let copy = 0; copy < COPIES; copy++)
      world.all(
        user,
        copiesOf(lines, 1, () => world.newName()),
      );
  }
  finish(world);
}

const isChosen = (at: number): boolean => (at + seed) % stride === 0;

for (const [kind, load] of Object.entries({ ...DEADLINE_LOADS, ...BACKGROUND_LOADS })) {
  const world = start(`the load of ${kind}`);
  world.filler = "x".repeat(CONFIG.valueBytesMax);
  for (let copy = 0; copy < COPIES; copy += 8) load.arm(world, hostileUserOf(load), 8);
  finish(world);
}
for (const input of productsOf(CONFIG)) run(input, "eve", "json");
let count = 0;
for (const example of EXAMPLES)
  for (const input of inputsOf(example, CONFIG))
    if (isChosen(count++)) run(input, userOf(example), example.command.family);
console.log("finished");
