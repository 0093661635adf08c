// The configuration file of a member that joins.
import { resolve } from "node:path";
import { Document } from "yaml";
import { SETTINGS } from "../../config/settings.ts";

/**
 * Returns the YAML text of a joining member's configuration. `settings` maps the key of each setting to its value, in the text
 * form of a command-line flag. Relative paths are resolved against the working directory.
 */
export function printJoinConfig(settings: ReadonlyMap<string, string>, clusterId: string): string {
  const document = new Document({});
  document.commentBefore = ` Member ${settings.get("member")} of cluster ${clusterId}. docs/reference/settings.md lists all settings.
 Environment variables override this file, and flags override both.`;
  for (const { fromText = String, key, path } of SETTINGS) {
    const text = settings.get(key);
    if (text !== undefined) document.setIn(key.split("."), path ? resolve(text) : fromText(text));
  }
  return String(document);
}
