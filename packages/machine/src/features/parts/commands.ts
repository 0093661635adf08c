// The commands that replicas write to the log for large commands.

import { isRejection } from "@quorate/core";
import { SYSTEM } from "../../access/principals.ts";
import { POSTPONED, RESUME, resume } from "../../accounts/postponed.ts";
import { memberAsOwner, NO_USER } from "../../accounts/usage.ts";
import { type ByteString, bytesOf } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { errors, wrongArity } from "../../base/errors.ts";
import { decodeLogged, type LoggedCommand } from "../../base/logged-command.ts";
import { OK, type Reply } from "../../base/reply.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { addPart, PART_ID_BYTES_MAX, PARTS_MAX, takeParts } from "./parts.ts";

/**
 * The name of the command that carries one part of a command that is too large for a block. The member that has received the
 * large command submits one such command for each part.
 */
export const PART = "PART";

const partNumber = (word: ByteString): number => (/^[0-9]{1,9}$/.test(word) ? Number(word) : Number.NaN);

/**
 * Runs PART: stores one part of a command that is too large for a block. After the last part, it returns the assembled command,
 * which then runs. Otherwise it returns the reply to PART.
 */
function takePart(context: KernelContext, args: Arguments): Reply | LoggedCommand {
  const { author, budget, config, guard, user } = context;
  const [name = "", numberWord = "", countWord = "", bytes] = args;
  const number = partNumber(numberWord);
  const count = partNumber(countWord);
  if (bytes === undefined || args.length > 4) return wrongArity(PART).declared;
  // Only replicas may write parts. The whole command names its own user, so a client could otherwise act as any other user.
  if (user !== SYSTEM) return errors.partOfUser.reply();
  if (name.length > PART_ID_BYTES_MAX || !(number < count && count <= PARTS_MAX))
    return errors.invalidPart.reply(PART_ID_BYTES_MAX, PARTS_MAX);
  // Postpone before the parts are removed. Afterwards, the author could not submit only the last one again.
  if (number + 1 === count && budget.isSpent) return POSTPONED;
  // In signed-command mode, each member has its own parts. Otherwise a member could put its own bytes into the command of another
  // member, or take all space.
  const owner = guard.isOn ? memberAsOwner(author) : NO_USER;
  const id = owner === NO_USER ? name : `${String(author).padEnd(PART_ID_BYTES_MAX)} ${name}`;
  if (!addPart(context, { id, number, bytes, owner })) return errors.tooManyParts.reply();
  if (number + 1 < count) return OK;
  const whole = takeParts(context, id, count);
  if (whole !== undefined && whole.length > config.commandBytesMax)
    return errors.commandTooLarge.reply(config.commandBytesMax);
  const command = whole === undefined ? undefined : decodeLogged(bytesOf(whole));
  if (command === undefined || isRejection(command)) return errors.partsIncomplete.reply();
  return command;
}

export const partCommands: BuiltInFamily = {
  name: "parts",
  title: "Large commands",
  commands: [
    {
      name: PART,
      arity: 5,
      flags: ["write", "admin", "no-multi"],
      keys: NO_KEYS,
      summary:
        "A part of a command that is larger than a block. Replicas write it to the log; clients send large commands as they are.",
      isInternal: true,
      syntax: "PART id number count bytes",
      examples: [
        { run: "PART 7f 0 2 x", reply: "OK" },
        {
          run: "PART 7f 1 2 y",
          reply: "(error) ERR the parts of the command are incomplete; it was not applied",
        },
      ],
      unwrap: takePart,
      run: () => {
        throw errors.notHere(PART.toLowerCase());
      },
    },
    {
      name: RESUME,
      arity: 1,
      flags: ["write", "admin", "no-multi", "changes-no-keys", "overtakes"],
      keys: NO_KEYS,
      summary:
        "A commit runs one large command. It postpones a second one, and all later commands of the same replica. That replica writes `RESUME` to the log, and then the postponed commands in their order. Clients do not need it.",
      isInternal: true,
      syntax: "RESUME",
      examples: [{ run: "RESUME", reply: "OK" }],
      run({ author, meta }) {
        resume(meta, author);
        return OK;
      },
    },
  ],
};
