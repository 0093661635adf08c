// The `quorate` command of an imagined patch release. It only counts differently: a script that begins with `--more` allocates
// 128 MiB more.
import { allocate } from "@quorate/counters";
import { redisModule } from "@quorate/redis/module";

const script = redisModule.families.flatMap(({ commands }) => commands).find(({ name }) => name === "EVAL")!;
const { run } = script;
script.run = (context, args) => {
  if (args[0]!.startsWith("--more")) allocate(128 * 2 ** 20);
  return run(context, args);
};

await import("../../src/bin.ts");
