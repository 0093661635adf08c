// The feature level of the cluster. The user needs the category `admin`.
import { type Command, read, write } from "../base/command.ts";
import { integer, nothing, record } from "../base/reply.ts";
import { Family } from "./family.ts";

export interface Levels {
  readonly level: number;
  /** The highest level that all members support. */
  readonly possible: number;
  /** The level that each member has reported, by name. */
  readonly members: Readonly<Record<string, number>>;
}

export class LevelCommands<V> extends Family<V> {
  level(): Command<Levels> {
    return read((reply) => {
      const { level = null, members = null, possible = null } = record((field) => field)(reply);
      return { level: integer(level), possible: integer(possible), members: record(integer)(members) };
    }, "LEVEL.GET");
  }

  /** Allows members to run the version with this level. In Byzantine mode, attach it to a vote of the operators. */
  openUpgrade(level: number): Command<void> {
    return write(nothing, "LEVEL.OPEN", level);
  }

  /** It cannot be undone. Rejects until each member has reported support. In Byzantine mode, attach it to a vote of the operators. */
  raiseLevel(level: number): Command<void> {
    return write(nothing, "LEVEL.RAISE", level);
  }
}
