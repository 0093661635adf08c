// `string.format`.
import { TextBuilder } from "@quorate/counters";
import { formatExponent, formatFixed, formatGeneral } from "../numbers.ts";
import { CODED_STEPS, FRACTION_STEPS, type Runtime } from "../runtime.ts";
import { type Arguments, replaceEach } from "./arguments.ts";

const DIRECTIVE = /^([-+ #0]*)(\d{0,2})(?:\.(\d{0,2}))?(.)/s;

export function format(runtime: Runtime, args: Arguments, toDisplay: (position: number) => string): string {
  const template = runtime.string(args.string(1));
  const result = new TextBuilder();
  let position = 1;
  for (let at = 0; at < template.length;) {
    runtime.work(CODED_STEPS);
    const percent = template.indexOf("%", at);
    if (percent < 0) {
      result.append(template.slice(at));
      break;
    }
    result.append(template.slice(at, percent));
    if (template[percent + 1] === "%") {
      result.append("%");
      at = percent + 2;
      continue;
    }
    const [whole, flags, width, precision, conversion] =
      DIRECTIVE.exec(template.slice(percent + 1, percent + 24)) ?? [];
    if (whole === undefined || flags === undefined || conversion === undefined || flags.length > 5)
      throw args.error(1, "invalid option to 'format'");
    position++;
    const digits = precision === undefined ? undefined : Number(precision);
    const directive = { args, position, flags, width: Number(width), precision: digits, conversion, toDisplay };
    result.append(runtime.string(convert(runtime, directive)));
    at = percent + 1 + whole.length;
  }
  return result.finish();
}

interface Directive {
  readonly args: Arguments;
  readonly position: number;
  readonly flags: string;
  readonly width: number;
  readonly precision: number | undefined;
  readonly conversion: string;
  readonly toDisplay: (position: number) => string;
}

function convert(runtime: Runtime, directive: Directive): string {
  const { args, conversion, flags, position, precision, toDisplay } = directive;
  switch (conversion) {
    case "c":
      return pad(String.fromCharCode(args.integer(position) & 255), directive);
    case "s": {
      args.any(position);
      const text = toDisplay(position);
      return pad(precision === undefined ? text : text.slice(0, precision), directive);
    }
    case "q":
      return `"${replaceEach(runtime, args.string(position), /[\\"\n\r\0]/g, (char) => ({ "\r": "\\r", "\0": "\\000" })[char] ?? `\\${char}`)}"`;
    case "d":
    case "i": {
      const value = toInt64(args.number(position));
      const digits = minimum((value < 0n ? -value : value).toString(), precision);
      return numeric(value < 0n, digits, precision === undefined, directive);
    }
    case "u":
      return numeric(
        false,
        minimum(BigInt.asUintN(64, toInt64(args.number(position))).toString(), precision),
        precision === undefined,
        directive,
      );
    case "o":
    case "x":
    case "X": {
      const value = BigInt.asUintN(64, toInt64(args.number(position)));
      let digits = minimum(value.toString(conversion === "o" ? 8 : 16), precision);
      if (flags.includes("#") && value !== 0n) digits = (conversion === "o" ? "0" : "0x") + digits;
      return numeric(false, conversion === "X" ? digits.toUpperCase() : digits, precision === undefined, directive);
    }
    case "e":
    case "E":
    case "f":
    case "g":
    case "G": {
      const value = args.number(position);
      runtime.work(FRACTION_STEPS);
      const text = formatFloat(Math.abs(value), conversion.toLowerCase(), precision ?? 6, flags.includes("#"));
      const isNegative = value < 0 || Object.is(value, -0) || Number.isNaN(value);
      return numeric(isNegative, conversion < "a" ? text.toUpperCase() : text, Number.isFinite(value), directive);
    }
    default:
      throw args.error(1, `invalid option '%${conversion}' to 'format'`);
  }
}

function formatFloat(value: number, conversion: string, precision: number, keepZeros: boolean): string {
  if (Number.isNaN(value)) return "nan";
  if (value === Infinity) return "inf";
  if (conversion === "f") return formatFixed(value, precision);
  return conversion === "e" ? formatExponent(value, precision) : formatGeneral(value, precision, keepZeros);
}

/** Converts a double to a 64-bit integer, as C does. NaN and values out of range become the smallest integer. */
function toInt64(value: number): bigint {
  if (Number.isNaN(value) || Math.abs(value) >= 2 ** 63) return -(2n ** 63n);
  return BigInt(Math.trunc(value));
}

function minimum(digits: string, precision: number | undefined): string {
  return precision === 0 && digits === "0" ? "" : digits.padStart(precision ?? 0, "0");
}

function numeric(isNegative: boolean, digits: string, mayFill: boolean, directive: Directive): string {
  const { flags, width } = directive;
  const sign = isNegative ? "-" : flags.includes("+") ? "+" : flags.includes(" ") ? " " : "";
  if (flags.includes("0") && !flags.includes("-") && mayFill) return sign + digits.padStart(width - sign.length, "0");
  return pad(sign + digits, directive);
}

function pad(text: string, { flags, width }: Directive): string {
  return flags.includes("-") ? text.padEnd(width) : text.padStart(width);
}
