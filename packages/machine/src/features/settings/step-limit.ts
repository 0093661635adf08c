// The limit for the work of one command.

import { STEP_LIMIT_MIN } from "../../access/step-limits.ts";
import { STEP_LIMIT_MAX } from "../../accounts/budget.ts";
import { rangedInteger } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { NO_KEYS } from "../../base/command.ts";
import { errors } from "../../base/errors.ts";
import { array, integer, OK } from "../../base/reply.ts";
import type { BuiltInFamily } from "../../run/kernel-context.ts";

/** A limit, or 0. */
export function stepLimitArgument(arg: ByteString): number {
  if (arg === "0") return 0;
  return rangedInteger(arg, STEP_LIMIT_MIN, STEP_LIMIT_MAX, () => errors.stepLimit(STEP_LIMIT_MIN, STEP_LIMIT_MAX));
}

export const stepLimitCommands: BuiltInFamily = {
  name: "steps",
  title: "Limit of steps",
  isForTenants: true,
  commands: [
    {
      name: "STEPS.GET",
      arity: 1,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary:
        "Returns the steps that one command, script or transaction of this user may use, and the setting of the cluster (0: the default). In Byzantine mode, the default follows the stake of the member; a read shows that of an average one.",
      syntax: "STEPS.GET",
      examples: [
        { run: "STEPS.SET 1000000", reply: "OK" },
        { run: "STEPS.GET", reply: "1) (integer) 1000000\n2) (integer) 1000000" },
      ],
      run: ({ author, meta, stepLimits, user }) =>
        array([integer(stepLimits.ofCommand(user, author).steps), integer(meta.stepsMax)]),
    },
    {
      name: "STEPS.SET",
      arity: 2,
      flags: ["write", "no-multi", "admin"],
      rules: { alias: "config|set" },
      keys: NO_KEYS,
      summary:
        "Sets the steps that one command, script or transaction may use; 0 selects the default. A step takes about half a microsecond. `USER.SET` sets a lower limit for one user.",
      syntax: "STEPS.SET steps",
      examples: [
        { run: "STEPS.SET 10000000", reply: "OK" },
        { run: "STEPS.SET 0", reply: "OK" },
      ],
      run({ meta }, [steps]) {
        meta.stepsMax = stepLimitArgument(steps!);
        return OK;
      },
    },
  ],
};
