// The commands of panels as values, which a vote can attach.
import type { JsonReply } from "../base/api.ts";
import { type Command, read, write } from "../base/command.ts";
import { flag, integer, list, orNull, record, text } from "../base/reply.ts";
import { option } from "../commands/family.ts";
import type { Grant, Panel, PanelOptions, Threshold } from "./types.ts";

function threshold(reply: JsonReply): Threshold {
  const name = text(reply);
  return /^\d+$/.test(name) ? Number(name) : (name as Threshold);
}

function panel(reply: JsonReply): Panel {
  const fields = record((value) => value)(reply);
  const names = (field: string): string[] => list(text)(fields[field]!);
  const least = orNull(threshold)(fields["threshold"]!);
  return {
    revision: integer(fields["revision"]!),
    owner: text(fields["owner"]!),
    voters: integer(fields["voters"]!),
    total: integer(fields["total"]!),
    self: orNull(threshold)(fields["self"]!),
    grant: least === null ? null : { threshold: least, openers: names("openers"), rules: names("rules") },
  };
}

/** The functions that build commands for panels, which are the groups of voters, without sending them. */
export interface PanelCommands {
  /** Creates a panel, or replaces its voters. Returns its revision. */
  setPanel(name: string, options: PanelOptions): Command<number>;
  /** Removes a panel. Returns false if there is no such panel. */
  dropPanel(name: string): Command<boolean>;
  panel(name: string): Command<Panel | null>;
  /** Returns the voters of a panel, each with its weight. */
  voters(name: string): Command<Record<string, number>>;
  /** Returns up to 100 names of panels, in order. `after` continues the list after that name. */
  panels(options?: { readonly after?: string }): Command<string[]>;
  /**
   * Gives a panel the permissions with which the commands of its votes run. It does so only if the panel's revision is still
   * `revision`, that is, if the panel has not changed. Returns the new revision. Only administrators may run it.
   */
  grant(name: string, revision: number, grant: Grant): Command<number>;
  /** Removes the permissions of a panel, and returns false if it had none. Only administrators may run it. */
  revoke(name: string): Command<boolean>;
}

/** Builds commands for panels, for example to attach them to a vote. To send a single command, use `votesOf`. */
export const panelCmd: PanelCommands = {
  setPanel(name, { voters, self }) {
    const words = Array.isArray(voters) ? voters : Object.entries(voters).map((entry) => entry.join("="));
    return write(integer, "PANEL.SET", name, ...option("SELF", self), "VOTERS", ...words);
  },
  dropPanel: (name) => write(flag, "PANEL.DROP", name),
  panel: (name) => read(orNull(panel), "PANEL.GET", name),
  voters: (name) => read(record(integer), "PANEL.VOTERS", name),
  panels: ({ after } = {}) => read(list(text), "PANEL.LIST", ...option("AFTER", after)),
  grant(name, revision, { threshold, openers, rules }) {
    const named = openers.flatMap((opener) => ["OPENER", opener]);
    return write(integer, "PANEL.GRANT", name, revision, "THRESHOLD", threshold, ...named, ...rules);
  },
  revoke: (name) => write(flag, "PANEL.REVOKE", name),
};
