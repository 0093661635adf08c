// Prints the unpaid work of all inputs as JSON. unpaid-work.all.test.ts bundles this program with a counted kernel.
import { HiddenRanges } from "@quorate/machine/internals";
import { HOST_CALLS, hostLoop } from "./host-loop.counted.ts";
import { UNPAID_INPUTS } from "./unpaid-inputs.ts";
import { checkWork, ratiosOf, workOf } from "./work.ts";
import { deleteBeforeReading, FUZZED_FAMILIES, fuzzWork } from "./work-fuzzer.ts";
import { MODULES, World } from "./world.ts";

const STEPS_MAX = 200_000;
const MUTATIONS = 40;

const problems: Record<string, string[]> = {};
for (const [name, inputsOf] of UNPAID_INPUTS) {
  problems[name] = [];
  for (const input of inputsOf()) problems[name].push(...[checkWork(input, STEPS_MAX) ?? []].flat());
}
// The module declares no steps, so only the kernel's ratio counts.
problems["host"] = Object.keys(HOST_CALLS).flatMap((name) => {
  const input = {
    user: "mallory",
    lines: [
      ["HSET", "hash", "a", "1"],
      ["SET", "k", "v"],
      ["HOST.LOOP", name],
    ],
  };
  const work = workOf(new World({}, undefined, false, [...MODULES, hostLoop]), input, STEPS_MAX);
  const { kernel } = ratiosOf(input, work);
  return kernel <= 1 && work.defect === undefined
    ? []
    : `${name}: ${work.defect ?? `${kernel.toFixed(1)} times the ops`}`;
});
problems["a sample of the fuzzer"] = FUZZED_FAMILIES.flatMap((_, seed) => fuzzWork(seed, MUTATIONS).problems);
const RANGE_READS = ["SCAN", "KEYS", "RANDOMKEY", "TIMER.LIST", "ETCD.RANGE"];
problems["reads after deletions"] = RANGE_READS.flatMap(deleteBeforeReading);
// This canary comes last, because it breaks the kernel.
HiddenRanges.prototype.add = () => undefined;
problems["forgetful"] = [...deleteBeforeReading("SCAN")];
console.log(JSON.stringify(problems));
