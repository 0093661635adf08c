// The replies that the state keeps, so that a command runs once: in sessions, for ids of `ONCE`, and for signatures.
import type { BuiltInModule } from "../../run/kernel-context.ts";
import { sessionCommands } from "./commands.ts";
import { REQUESTS, requestEnds } from "./request-ids.ts";
import { OUTCOMES, SESSIONS, sessionChecks } from "./sessions.ts";
import { signatureEnds } from "./signatures.ts";

export const repliesModule: BuiltInModule = {
  name: "replies",
  families: [sessionCommands],
  records: [SESSIONS, OUTCOMES, REQUESTS],
  deadlines: [sessionChecks, requestEnds, signatureEnds],
};
