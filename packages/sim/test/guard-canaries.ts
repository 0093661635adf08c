// Broken rules of signed-command mode.
import { PayloadRateLimit } from "@quorate/engine/internals";
import { Guard, UsedSignatures } from "@quorate/machine/internals";
import { forgedUsers } from "../src/scenario/named/forged-users.ts";
import { fullBlocks } from "../src/scenario/named/full-blocks.ts";
import { type Canary, replace } from "./canary.ts";

export const GUARD_CANARIES: readonly Canary[] = [
  {
    name: "binding-ignored",
    about: "every member can speak for the users of the first member",
    scenario: () => forgedUsers,
    sabotage: () => replace(Guard.prototype, "seatOf", () => 0),
    report: /forged/,
  },
  {
    name: "signature-reused",
    about: "the state forgets which signed commands have run",
    scenario: () => forgedUsers,
    sabotage: () => replace(UsedSignatures.prototype, "replyOf", () => undefined),
    report: /ran twice/,
  },
  {
    name: "payloads-unpaced",
    about: "members sign full blocks at any rate",
    scenario: () => fullBlocks,
    sabotage: () => replace(PayloadRateLimit.prototype, "allowedAt", () => 0),
    report: /flood/,
  },
];
