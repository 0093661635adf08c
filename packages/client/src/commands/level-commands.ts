// The feature level of the cluster. The user needs the category `admin`.
import { type Command, read, write } from "../base/command.ts";
import { integer, nothing, record } from "../base/reply.ts";
import { Family } from "./family.ts";

/** The feature level that the cluster runs, and the levels that its members support. */
export interface Levels {
  readonly level: number;
  /** The highest feature level that all members support. */
  readonly possible: number;
  /** The highest feature level that each member has reported to support, by the member's name. */
  readonly members: Readonly<Record<string, number>>;
}

/** The commands for the feature level of the cluster, which an upgrade raises. */
export class LevelCommands<V> extends Family<V> {
  level(): Command<Levels> {
    return read((reply) => {
      const { level = null, members = null, possible = null } = record((field) => field)(reply);
      return { level: integer(level), possible: integer(possible), members: record(integer)(members) };
    }, "LEVEL.GET");
  }

  /**
   * Raises the feature level of the cluster, which cannot be undone. The command is rejected until each member has reported
   * support for the level. In Byzantine mode, attach it to a vote of the operators.
   */
  raiseLevel(level: number): Command<void> {
    return write(nothing, "LEVEL.RAISE", level);
  }
}
