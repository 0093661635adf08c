// The `quorate` command with defects that no counter sees; defects.ts bundles it. A key `defect:NAME` triggers the defect NAME when
// `SET` writes it with the value `now`, when `STRLEN` reads it, or when it expires. A replica with a file `immune` beside its
// configuration has no defects.
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { invariant } from "@quorate/core";
import { BUILT_IN_MODULES } from "@quorate/machine/internals";
import { redisModule } from "@quorate/redis/module";

const recurse = (depth: number): number => recurse(depth + 1) + 1;

const DEFECTS: Readonly<Record<string, () => unknown>> = {
  loop() {
    for (;;);
  },
  heap() {
    for (const kept: number[][] = []; ;) kept.push(new Array<number>(100_000).fill(kept.length));
  },
  stack: () => recurse(0),
  invariant: () => invariant(false, "a planted defect"),
};

function trigger(key: string): void {
  const name = /defect:(\w+)/.exec(key)?.[1];
  const config = process.argv[process.argv.indexOf("--config") + 1]!;
  if (name !== undefined && !existsSync(join(dirname(config), "immune"))) DEFECTS[name]!();
}

const set = redisModule.families.flatMap(({ commands }) => commands).find(({ name }) => name === "SET")!;
const expiry = BUILT_IN_MODULES.find(({ name }) => name === "keys")!.deadlines![0]!;
const runSet = set.run;
const runExpiry = expiry.run;
set.run = (context, args) => {
  const reply = runSet(context, args);
  if (args[1] === "now") trigger(args[0]!);
  return reply;
};
expiry.run = (context, deadline, turn) => {
  trigger(deadline.id);
  return runExpiry(context, deadline, turn);
};
const strlen = redisModule.families.flatMap(({ commands }) => commands).find(({ name }) => name === "STRLEN")!;
const runStrlen = strlen.run;
strlen.run = (context, args) => {
  trigger(args[0]!);
  return runStrlen(context, args);
};

await import("../../src/bin.ts");
