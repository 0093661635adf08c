// The users of the genesis.
import { utf8 } from "../bytes/byte-string.ts";
import type { Reply } from "../reply/reply.ts";
import type { Runner } from "./runner.ts";

/** Call it at the start of the first commit. The first state may be a backup; its users stay, or change. */
export function createFirstUsers(runner: Runner): readonly Reply[] {
  const { users = [] } = runner.state.members.cluster;
  return users.map((args) => runner.runDue(["USER.SET", ...args.map(utf8)], ""));
}
