// The quotas of votes.
//
// A Byzantine member can fill the quotas of every user. So a vote of a panel of the cluster counts for an account instead: its
// opener together with the member that has logged it.
import { textOf, utf8 } from "../bytes/byte-string.ts";
import type { CommandContext } from "../commands/command.ts";
import type { State } from "../state/state.ts";
import { pollErrors } from "./errors.ts";
import { accountKey } from "./layout.ts";
import { isSystemPanel } from "./panels.ts";
import type { Poll } from "./polls.ts";

/** Counts a vote that the running command opens. Throws if a quota is used up. */
export function countOpened({ author, config, state, user }: CommandContext, { id, panel }: Poll): void {
  const { openVotesPerUserMax, votesPerUserMax } = config;
  const { quotas } = state;
  if (isSystemPanel(panel)) {
    const account = `${author} ${user}`;
    if (quotas.count("cluster vote", account) >= openVotesPerUserMax)
      throw pollErrors.tooManyVotes(openVotesPerUserMax);
    quotas.add("cluster vote", account, 1);
    state.scoped.put(accountKey(id), utf8(account));
    return;
  }
  if (quotas.count("open vote", user) >= openVotesPerUserMax) throw pollErrors.tooManyOpenVotes(openVotesPerUserMax);
  if (quotas.count("vote", user) >= votesPerUserMax) throw pollErrors.tooManyVotes(votesPerUserMax);
  quotas.add("open vote", user, 1);
  quotas.add("vote", user, 1);
}

export function countClosed({ quotas }: State, { panel }: Poll, opener: string): void {
  if (!isSystemPanel(panel)) quotas.add("open vote", opener, -1);
}

export function countRemoved({ quotas, scoped }: State, { id }: Poll, opener: string): void {
  const account = scoped.get(accountKey(id));
  if (account === undefined) quotas.add("vote", opener, -1);
  else quotas.add("cluster vote", textOf(account) ?? "", -1);
}
