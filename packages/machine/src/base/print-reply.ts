// Formats replies as redis-cli does in a terminal. Documentation, examples and tests use this format.
import { unreachable } from "@quorate/core";
import type { ByteString } from "./byte-string.ts";
import { array, type Reply } from "./reply.ts";

export function printReply(reply: Reply): string {
  return print(reply, "");
}

function print(reply: Reply, indent: string): string {
  switch (reply.kind) {
    case "simple":
      return reply.text;
    case "error":
      return `(error) ${reply.text}`;
    case "integer":
      return `(integer) ${reply.value}`;
    case "bulk":
      return quote(reply.value);
    case "verbatim":
      return reply.text;
    case "null":
    case "null-array":
      return "(nil)";
    case "decimal":
      return quote(reply.text);
    case "double":
      return quote(formatDouble(reply.value));
    case "dual":
      return print(reply.resp2, indent);
    case "boolean":
      return `(integer) ${reply.value ? 1 : 0}`;
    case "array":
      return list(reply.items, indent, "(empty array)");
    case "set":
      return list(reply.items, indent, "(empty array)");
    case "map":
    case "pairs":
      return list(reply.entries.flat(), indent, "(empty array)");
    case "named":
      return list(reply.entries.map(array), indent, "(empty array)");
    default:
      return unreachable(reply);
  }
}

function list(items: readonly Reply[], indent: string, empty: string): string {
  if (items.length === 0) return empty;
  const width = String(items.length).length;
  const deeper = indent + " ".repeat(width + 2);
  return items
    .map((item, index) => `${index === 0 ? "" : indent}${String(index + 1).padStart(width)}) ${print(item, deeper)}`)
    .join("\n");
}

const ESCAPES: ReadonlyMap<string, string> = new Map([
  ["\n", "\\n"],
  ["\r", "\\r"],
  ["\t", "\\t"],
  ["\x07", "\\a"],
  ["\b", "\\b"],
  ['"', '\\"'],
  ["\\", "\\\\"],
]);

/** Escapes any bytes and puts them between quotation marks, as redis-cli prints them. */
export function quote(text: ByteString): string {
  let quoted = "";
  for (const character of text) {
    const code = character.charCodeAt(0);
    const plain = code >= 0x20 && code < 0x7f ? character : `\\x${code.toString(16).padStart(2, "0")}`;
    quoted += ESCAPES.get(character) ?? plain;
  }
  return `"${quoted}"`;
}

/** Formats a double as Redis 7.4 does in replies: with the fewest digits that identify it, and with `inf` and `-inf`. */
export function formatDouble(value: number): string {
  if (Number.isNaN(value)) return "nan";
  if (value === Infinity) return "inf";
  if (value === -Infinity) return "-inf";
  const sign = value < 0 || Object.is(value, -0) ? "-" : "";
  // Scores are mostly whole numbers.
  return sign + (Number.isSafeInteger(value) ? String(Math.abs(value)) : shortest(Math.abs(value)));
}

/** The largest whole number that Redis always prints with all its digits, without an exponent. */
const WHOLE_MAX = 2 ** 62;
const TRAILING_ZEROS_MAX = 7;
const DECIMALS_MAX = 6;
const PLAIN_EXPONENT_MAX = 3;

/** Formats a non-negative number with the fewest digits that identify it, in plain or scientific notation as Redis chooses. */
function shortest(value: number): string {
  if (Number.isInteger(value) && value <= WHOLE_MAX) return String(BigInt(value));
  const scientific = value.toExponential();
  const [mantissa = "", power = ""] = scientific.split("e");
  const digits = mantissa.replace(".", "");
  const exponent = Number(power);
  const decimals = digits.length - 1 - exponent;
  if (decimals <= 0) return -decimals <= TRAILING_ZEROS_MAX ? digits + "0".repeat(-decimals) : scientific;
  return decimals <= DECIMALS_MAX || Math.abs(exponent) <= PLAIN_EXPONENT_MAX ? String(value) : scientific;
}
