// Panels and their votes.

import type { BuiltInModule } from "../../run/kernel-context.ts";
import { voteEnds } from "./decide.ts";
import { ENTRIES, MOTIONS, OPEN_POLLS, PANELS, POLLS } from "./layout.ts";
import { panelCommands } from "./panel-commands.ts";
import { existingPanel, removePanel } from "./panels.ts";
import { pollCommands } from "./poll-commands.ts";

export const votesModule: BuiltInModule = {
  name: "votes",
  families: [pollCommands, panelCommands],
  records: [
    { ...PANELS, discard: (context, name) => removePanel(context, existingPanel(context, name)) },
    POLLS,
    MOTIONS,
    OPEN_POLLS,
    ENTRIES,
  ],
  deadlines: [voteEnds],
  belongingsOf: (context, user) => (context.records(PANELS).usageOf(user).count > 0 ? "panels" : undefined),
};
