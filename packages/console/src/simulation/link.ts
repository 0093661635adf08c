// A run as parameters of a URL, and back.
import { defaultCrash, WINDOW_MAX, WINDOW_MEMBERS_MAX } from "@quorate/core";
import { ACTIONS, type Action, type RunSettings } from "./run.ts";

export const MEMBERS_SHOWN_MAX = 20;
/**
 * The number of additional replicas that can join the playground's cluster later. With the maximum of 20 initial members, this
 * makes 26 replicas, so each can be named by one letter.
 */
const SPARES = 6;

const STANDARD: RunSettings = {
  seed: 1,
  stakes: [1, 1, 1, 1, 1],
  fault: { byzantine: 0, crash: 2 },
  delayMs: 25,
  clients: 3,
};

export function printRun(settings: RunSettings, actions: readonly Action[]): Record<string, string> {
  const { clients, delayMs, fault, seed, stakes, window = 1 } = settings;
  return {
    seed: String(seed),
    stakes: stakes.join("-"),
    crash: String(fault.crash),
    delay: String(delayMs),
    ...(window > 1 && { window: String(window) }),
    clients: String(clients),
    do: actions
      .map(({ at, kind, member, text }) => [at, kind, member, ...(text === undefined ? [] : [text])].join("."))
      .join("~"),
  };
}

/**
 * Parses the settings of a playground simulation, and the user's actions in it, from URL parameters. It ignores invalid parts,
 * because the link may have been typed by hand.
 */
export function parseRun(query: URLSearchParams): {
  readonly settings: RunSettings;
  readonly actions: readonly Action[];
} {
  const number = (name: string, standard: number, min: number, max: number): number => {
    const value = Number(query.get(name) ?? standard);
    return Number.isFinite(value) ? Math.min(max, Math.max(min, Math.round(value))) : standard;
  };
  const listed = (query.get("stakes") ?? "").split("-").map(Number);
  const isValid =
    listed.length <= MEMBERS_SHOWN_MAX &&
    listed.every((stake) => Number.isInteger(stake) && stake >= 1 && stake <= 100);
  const stakes = isValid ? listed : STANDARD.stakes;
  const total = stakes.reduce((sum, stake) => sum + stake, 0);
  const most = defaultCrash(total, 0);
  const window = number("window", 1, 1, stakes.length > WINDOW_MEMBERS_MAX ? 1 : WINDOW_MAX);
  const settings = {
    seed: number("seed", STANDARD.seed, 0, 999_999),
    stakes,
    fault: { byzantine: 0, crash: number("crash", most, 0, most) },
    delayMs: number("delay", STANDARD.delayMs, 1, 300),
    clients: number("clients", STANDARD.clients, 0, 20),
    spares: SPARES,
    ...(window > 1 && { window }),
  };
  const parts = (query.get("do") ?? "").split("~");
  const replicas = stakes.length + Math.min(SPARES, parts.filter((part) => part.includes(".add.")).length);
  const actions = parts.flatMap((part): Action[] => {
    const [at = "", kind = "", member = "", ...text] = part.split(".");
    const known = ACTIONS.find((each) => each === kind);
    if (known === undefined || !/^\d{1,7}$/.test(at) || !/^\d+$/.test(member) || Number(member) >= replicas) return [];
    return [
      { at: Number(at), kind: known, member: Number(member), ...(known === "write" ? { text: text.join(".") } : {}) },
    ];
  });
  return { settings, actions: actions.toSorted((a, b) => a.at - b.at) };
}
