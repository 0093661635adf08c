// Panels and their votes.

import type { Module } from "../../run/module.ts";
import { voteEnds } from "./decide.ts";
import { MOTIONS, OPEN_POLLS, PANELS, POLLS } from "./layout.ts";
import { panelCommands } from "./panel-commands.ts";
import { releasePanel } from "./panels.ts";
import { pollCommands } from "./poll-commands.ts";

export const votesModule: Module = {
  name: "votes",
  families: [pollCommands, panelCommands],
  records: [{ ...PANELS, discard: releasePanel }, POLLS, MOTIONS, OPEN_POLLS],
  deadlines: [voteEnds],
  belongingsOf: (context, user) => (context.records(PANELS).usageOf(user).count > 0 ? "panels" : undefined),
};
