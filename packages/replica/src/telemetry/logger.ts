// The log of a process: lines of JSON on standard error. Every message is limited in size, and fields with secret names are
// hidden, so callers need not care about either.
import { toHex } from "@quorate/core";
import type { Logger } from "@quorate/server";
import { pino } from "pino";

export type LogLevel = "debug" | "info" | "warn" | "error";

export interface RootLogger extends Logger {
  setLevel(level: LogLevel): void;
}

export interface LoggerOptions {
  readonly level: LogLevel;
  /** The member's name, which is added to every line. */
  readonly member?: string;
  /**
   * The function that writes each line. By default, lines are written to standard error synchronously, so that the last lines
   * before a crash are not lost.
   */
  readonly write?: (line: string) => void;
}

const TEXT_CHARS_MAX = 4_096;
/** The maximum number of characters in the log field `dump`, in which a replica describes its internal state when it halts. */
const DUMP_CHARS_MAX = 65_536;
const BYTES_MAX = 64;
const ITEMS_MAX = 32;
const DEPTH_MAX = 5;
const SECRET = /pass(word|phrase)?$|secret|token|privatekey|^auth(orization)?$|^pem$|cookie/i;

export function createLogger({ level, member, write }: LoggerOptions): RootLogger {
  const options = {
    level,
    base: member === undefined ? null : { member },
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
  };
  const destination = write === undefined ? pino.destination({ dest: 2, sync: true }) : { write };
  const logger = pino(options, destination);
  return {
    debug: (facts, text) => logger.debug(presentable(facts), text),
    info: (facts, text) => logger.info(presentable(facts), text),
    warn: (facts, text) => logger.warn(presentable(facts), text),
    error: (facts, text) => logger.error(presentable(facts), text),
    setLevel: (next) => {
      logger.level = next;
    },
  };
}

/** Returns a copy of the fields of a log line, with limited size and without secrets. */
export function presentable(facts: object): object {
  return present(facts, "", DEPTH_MAX) as object;
}

function present(value: unknown, name: string, depth: number): unknown {
  switch (typeof value) {
    case "string": {
      const max = name === "dump" ? DUMP_CHARS_MAX : TEXT_CHARS_MAX;
      return value.length <= max ? value : `${value.slice(0, max)}… (${value.length} characters)`;
    }
    case "bigint":
      return value.toString();
    case "object":
      return value === null ? null : presentObject(value, depth);
    case "function":
    case "symbol":
      return undefined;
    default:
      return value;
  }
}

function presentObject(value: object, depth: number): unknown {
  if (value instanceof Uint8Array) {
    const hex = toHex(value.subarray(0, BYTES_MAX));
    return value.length <= BYTES_MAX ? hex : `${hex}… (${value.length} bytes)`;
  }
  if (depth === 0) return "…";
  if (value instanceof Error) {
    const { name, message, stack, cause } = value;
    const more = Object.fromEntries(Object.entries(value));
    return present({ name, message, ...more, stack, ...(cause === undefined ? {} : { cause }) }, "", depth - 1);
  }
  if (value instanceof Map) return present(Object.fromEntries(value), "", depth);
  if (Array.isArray(value) || value instanceof Set) {
    const items = [...value];
    const shown = items.slice(0, ITEMS_MAX).map((item) => present(item, "", depth - 1));
    return items.length <= ITEMS_MAX ? shown : [...shown, `… (${items.length} items)`];
  }
  const entries = Object.entries(value);
  const shown = entries.slice(0, ITEMS_MAX).map(([key, item]) => {
    return [key, SECRET.test(key) ? "(not logged)" : present(item, key, depth - 1)];
  });
  if (entries.length > ITEMS_MAX) shown.push(["…", `${entries.length} entries`]);
  return Object.fromEntries(shown);
}
