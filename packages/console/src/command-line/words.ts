// Splits a command line into words, with the quotes and escapes of redis-cli.

export class QuoteError extends Error {
  override readonly name: string = "QuoteError";
}

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" };

/**
 * A word of a command line. It is normally a string. If it contains an escape of `\x80` or higher, each of its characters stands
 * for one byte, and it is given as base64.
 */
export type Word = string | { readonly base64: string };

export function wordsOf(line: string): readonly Word[] {
  const words: Word[] = [];
  let at = 0;
  while (true) {
    while (/\s/.test(line[at] ?? "")) at += 1;
    if (at >= line.length) return words;
    let text = "";
    let hasBytes = false;
    while (at < line.length && !/\s/.test(line[at]!)) {
      const quote = line[at]!;
      if (quote !== '"' && quote !== "'") {
        text += quote;
        at += 1;
        continue;
      }
      at += 1;
      while (line[at] !== quote) {
        if (at >= line.length) throw new QuoteError(`the closing ${quote} is missing`);
        const [escaped = "", hex, simple] = /^\\(?:x([0-9a-fA-F]{2})|(.))/.exec(line.slice(at)) ?? [];
        if (quote === '"' && hex !== undefined) {
          const code = Number.parseInt(hex, 16);
          hasBytes ||= code > 0x7f;
          text += String.fromCharCode(code);
        } else if (quote === '"' && simple !== undefined) text += ESCAPES[simple] ?? simple;
        else if (quote === "'" && simple === "'") text += "'";
        else {
          text += line[at]!;
          at += 1;
          continue;
        }
        at += escaped.length;
      }
      at += 1;
      if (at < line.length && !/\s/.test(line[at]!)) throw new QuoteError("put a space after a closing quote");
    }
    words.push(hasBytes ? { base64: btoa(text) } : text);
  }
}
