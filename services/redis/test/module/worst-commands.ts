// Runs legal commands with the worst arguments. A process of its own with a small heap, which prints the commits that took the
// most processor time.
//
//   node --max-old-space-size=512 worst-commands.ts SEED COMMITS MEMBERS

import { Driver } from "@quorate/test-kit/driver";
import { Chance } from "./compare/chance.ts";
import { filling, KNOWN_ATTACKS, LegalCommands, type Words } from "./legal-commands.ts";

const [seed = 1, commits = 100, members = 20_000] = process.argv.slice(2).map(Number);
const COPIES = 201;
const PRINTED = 12;

const transaction = (commands: readonly Words[]): Words => [
  "TXN.EXEC",
  "0",
  ...commands.flatMap((words) => [String(words.length), ...words]),
];

const driver = new Driver();
const { argumentsMax } = driver.machine.config;
const chance = new Chance(seed);
const attacks = new LegalCommands(chance, driver.machine.commands);
const known = KNOWN_ATTACKS.flatMap((words) => [[words], Array.from({ length: COPIES }, () => words)]);
const longest: { ms: number; what: string }[] = [];
const fill = (): void => {
  for (const words of filling(members)) driver.run(...words);
};

fill();
for (let commit = 0; commit < commits; commit++) {
  const commands = known[commit] ?? attacks.some();
  // Servers refuse a transaction that is too long.
  const count = commands.reduce((sum, words) => sum + words.length + 1, 2);
  const words = commands.length === 1 || count > argumentsMax ? commands[0]! : transaction(commands);
  const began = process.cpuUsage();
  const reply = driver.commit([words])[0]!;
  const { user, system } = process.cpuUsage(began);
  const text = reply.kind === "error" ? reply.text : reply.kind;
  const what = `${commands.length} x ${commands[0]!.join(" ").slice(0, 80)}: ${text.slice(0, 80)}`;
  longest.push({ ms: (user + system) / 1000, what });
  if (chance.once(10)) driver.query(words);
  if (driver.query(["EXISTS", "set"]) === undefined) throw new Error("the machine does not answer");
  if (chance.once(50)) {
    driver.run("FLUSHALL");
    fill();
  }
}
longest.sort((a, b) => b.ms - a.ms);
for (const { ms, what } of longest.slice(0, PRINTED)) console.log(`${ms.toFixed(0).padStart(6)} ms  ${what}`);
