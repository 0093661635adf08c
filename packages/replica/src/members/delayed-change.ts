// Refuses an operator's change of the members or of the window, for as long as it would pause writes until a slow member has caught up.
//
// The state machine cannot decide that, because it does not know the members' backlogs. So the replica checks the command before it
// enters the log. A change that a script or a vote makes is not known by then.
import type { Change, EpochMember } from "@quorate/core";
import { byteString, changeOf, commandsWithin, databaseOf, type Machine } from "@quorate/machine";
import type { Words } from "@quorate/server";

/** The code of the error. The client repeats the command, as after the reply of that name. */
const PREPARING = "PREPARING";
const NAME_BYTES_MAX = "MEMBER.FAULTS".length;

const isMemberCommand = (word: Uint8Array): boolean =>
  word.length <= NAME_BYTES_MAX &&
  word[6] === ".".charCodeAt(0) &&
  byteString(word).toLowerCase().startsWith("member.");

/** Returns the changes that a command would make, itself or through the commands in it. */
export function changesOf(machine: Pick<Machine, "commands" | "membership">, words: Words): readonly Change[] {
  if (!words.some(isMemberCommand)) return [];
  const located = words.map((word) => byteString(word));
  const [name = "", ...args] = databaseOf(located[0]) === 0 ? located : located.slice(1);
  const command = machine.commands.get(name.toLowerCase());
  if (command === undefined) return [];
  const inner = commandsWithin(machine.commands, command, args).filter(({ isDelegated }) => !isDelegated);
  return [[name, ...args], ...inner.map((each) => each.words)].flatMap(
    (each) => changeOf(machine.membership, each) ?? [],
  );
}

export function delayedChangeText(lagging: readonly EpochMember[]): string {
  const names = lagging.map(({ name }) => name).join(", ");
  const verb = lagging.length === 1 ? "has" : "have";
  return `${PREPARING} the change would pause writes until ${names} ${verb} caught up; nothing was changed, so repeat it later, or reduce the load`;
}
