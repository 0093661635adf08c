// CLIENT TRACKING, CACHING, TRACKINGINFO and GETREDIR: the settings of tracking.ts.
import { type ByteString, CommandError, type Reply } from "@quorate/machine";
import { mayHaveClient } from "@quorate/server";
import { array, bulk, integer, map, OK, SYNTAX_ERROR, set, wholeNumber } from "../replies.ts";
import type { CommandCall } from "../server-command.ts";
import type { TrackingOptions } from "../tracking.ts";

/**
 * The maximum number of prefixes that one client may track. It is limited because the server compares each change with each
 * prefix.
 */
const PREFIXES_MAX = 256;
const PREFIX_BYTES_MAX = 16 * 1024;

function optionsOf({ client, server }: CommandCall, words: readonly ByteString[]): TrackingOptions {
  let redirect = 0;
  const prefixes: ByteString[] = [];
  const flags = new Set<string>();
  for (let at = 0; at < words.length; at++) {
    const word = words[at]!.toLowerCase();
    const value = words[at + 1];
    if (word === "redirect" && value !== undefined) {
      if (redirect !== 0) throw new CommandError("ERR A client can only redirect to a single other client");
      redirect = wholeNumber(value) ?? -1;
      if (redirect < 0) throw new CommandError("ERR value is not an integer or out of range");
      const { epoch, number } = server.replica;
      const isOfMember = epoch.members.some((member) => mayHaveClient(member.number, redirect));
      if (redirect > 0 && isOfMember && !mayHaveClient(number, redirect))
        throw new CommandError(
          "ERR The client ID you want redirect to does not exist on this replica; connect both clients to one replica, or use RESP3",
        );
      if (server.clients.get(redirect)?.connection.tenant !== client.connection.tenant)
        throw new CommandError("ERR The client ID you want redirect to does not exist");
      at++;
    } else if (word === "prefix" && value !== undefined) {
      prefixes.push(value);
      at++;
    } else if (["bcast", "optin", "optout", "noloop"].includes(word)) flags.add(word);
    else throw new CommandError("ERR syntax error");
  }
  const isBroadcast = flags.has("bcast");
  if (!isBroadcast && prefixes.length > 0)
    throw new CommandError("ERR PREFIX option requires BCAST mode to be enabled");
  if (flags.has("optin") && flags.has("optout"))
    throw new CommandError("ERR You can't specify both OPTIN mode and OPTOUT mode");
  if (isBroadcast && (flags.has("optin") || flags.has("optout")))
    throw new CommandError("ERR OPTIN and OPTOUT are not compatible with BCAST");
  return {
    redirect,
    mode: flags.has("optin") ? "optin" : flags.has("optout") ? "optout" : "all",
    prefixes: isBroadcast ? prefixes : undefined,
    noLoop: flags.has("noloop"),
  };
}

const overlap = (one: ByteString, other: ByteString): boolean => one.startsWith(other) || other.startsWith(one);

function checkPrefixes(prefixes: readonly ByteString[], existing: readonly ByteString[]): void {
  const all = [...existing, ...prefixes];
  if (all.length > PREFIXES_MAX || all.reduce((sum, { length }) => sum + length, 0) > PREFIX_BYTES_MAX)
    throw new CommandError(
      `ERR a client may track ${PREFIXES_MAX} prefixes with ${PREFIX_BYTES_MAX} bytes in total; use fewer`,
    );
  for (const [at, prefix] of prefixes.entries()) {
    const old = existing.find((each) => each !== prefix && overlap(each, prefix));
    const other = prefixes.slice(at + 1).find((each) => overlap(each, prefix));
    const [text, what] = old === undefined ? [other, "another provided"] : [old, "an existing"];
    if (text !== undefined)
      throw new CommandError(
        `ERR Prefix '${prefix}' overlaps with ${what} prefix '${text}'. Prefixes for a single client must not overlap.`,
      );
  }
}

export function setTracking(call: CommandCall, [mode, ...words]: readonly ByteString[]): Reply {
  const { client, server } = call;
  const options = optionsOf(call, words);
  const isOff = mode!.toLowerCase() === "off";
  if (isOff) {
    server.tracking.stop(client);
    return OK;
  }
  if (mode!.toLowerCase() !== "on") return SYNTAX_ERROR;
  const before = server.tracking.of(client);
  if (before !== undefined && (before.prefixes === undefined) !== (options.prefixes === undefined))
    throw new CommandError(
      "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.",
    );
  if (before !== undefined && before.mode !== options.mode && before.mode !== "all" && options.mode !== "all")
    throw new CommandError(
      "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.",
    );
  if (options.prefixes === undefined) server.tracking.start(client, options);
  else {
    const existing = before?.prefixes ?? [];
    checkPrefixes(options.prefixes, existing);
    const prefixes = [...new Set([...existing, ...options.prefixes])];
    server.tracking.start(client, { ...options, prefixes: prefixes.length === 0 ? [""] : prefixes });
  }
  return OK;
}

export function setCaching({ client, server }: CommandCall, [word]: readonly ByteString[]): Reply {
  const tracker = server.tracking.of(client);
  if (tracker === undefined)
    throw new CommandError(
      "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
    );
  const isYes = word!.toLowerCase() === "yes";
  if (!isYes && word!.toLowerCase() !== "no") return SYNTAX_ERROR;
  const needed = isYes ? "optin" : "optout";
  if (tracker.mode !== needed)
    throw new CommandError(
      `ERR CLIENT CACHING ${isYes ? "YES" : "NO"} is only valid when tracking is enabled in ${needed.toUpperCase()} mode.`,
    );
  tracker.caching = isYes;
  return OK;
}

/**
 * Implements CLIENT GETREDIR. Returns the ID of the client that gets the invalidation messages, 0 if that is this client itself,
 * or -1 if tracking is off.
 */
export const getRedirect = ({ client, server }: CommandCall): Reply =>
  integer(server.tracking.of(client)?.redirect ?? -1);

export function describeTracking(call: CommandCall): Reply {
  const tracker = call.server.tracking.of(call.client);
  const flags =
    tracker === undefined
      ? ["off"]
      : [
          "on",
          ...(tracker.prefixes === undefined ? [] : ["bcast"]),
          ...(tracker.mode === "all" ? [] : [tracker.mode]),
          ...(tracker.caching === undefined ? [] : [`caching-${tracker.caching ? "yes" : "no"}`]),
          ...(tracker.noLoop ? ["noloop"] : []),
          ...(tracker.isBroken ? ["broken_redirect"] : []),
        ];
  return map({
    flags: set(flags.map(bulk)),
    redirect: getRedirect(call),
    prefixes: array((tracker?.prefixes ?? []).map(bulk)),
  });
}
