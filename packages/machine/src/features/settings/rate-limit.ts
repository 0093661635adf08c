// The setting for the bytes that members may write in Byzantine mode.

import { rangedInteger } from "../../base/arguments.ts";
import { NO_KEYS } from "../../base/command.ts";
import { integer, OK } from "../../base/reply.ts";
import type { BuiltInFamily } from "../../run/kernel-context.ts";

/** With less, each of a hundred members could write only a few commands a second. */
const BYTES_PER_SECOND_MIN = 64 * 1024;
const BYTES_PER_SECOND_MAX = 2 ** 40;

export const rateLimitCommands: BuiltInFamily = {
  name: "allowance",
  title: "Rate limit of bytes",
  commands: [
    {
      name: "ALLOWANCE.GET",
      arity: 1,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary: "Returns the bytes that all members together may write in a second, in Byzantine mode.",
      syntax: "ALLOWANCE.GET",
      examples: [{ run: "ALLOWANCE.GET", reply: "(integer) 8388608" }],
      run: ({ rateLimits }) => integer(rateLimits.bytesPerSecond),
    },
    {
      name: "ALLOWANCE.SET",
      arity: 2,
      flags: ["write", "admin", "changes-no-keys"],
      keys: NO_KEYS,
      summary:
        "Sets the bytes that all members together may write in a second, in Byzantine mode. Each member has its stake's share. It counts from the next commit on.",
      syntax: "ALLOWANCE.SET bytes",
      examples: [
        { run: "ALLOWANCE.SET 1000000", reply: "OK" },
        { run: "ALLOWANCE.GET", reply: "(integer) 1000000" },
      ],
      run({ rateLimits }, [bytes]) {
        rateLimits.setBytesPerSecond(rangedInteger(bytes!, BYTES_PER_SECOND_MIN, BYTES_PER_SECOND_MAX));
        return OK;
      },
    },
  ],
};
