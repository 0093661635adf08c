// HIGHLIGHT and SUMMARIZE: marks the words of a query in a text, and shortens the text to the passages around them.
import type { ByteString } from "@quorate/machine";
import type { Field } from "../indexes/schema.ts";
import type { Options } from "../options.ts";
import type { Steps } from "../steps.ts";
import { stemOf } from "../text/stem.ts";
import { type Language, type Token, tokensOf } from "../text/tokens.ts";
import type { Node } from "./node.ts";
import { textNodesOf } from "./words.ts";

/** The names of the fields to which an option applies. Undefined means all text fields. */
type Names = readonly ByteString[] | undefined;

export class Highlighter {
  #nodes: ReturnType<typeof textNodesOf> | undefined;
  #tags: { readonly names: Names; readonly open: ByteString; readonly close: ByteString } | undefined;
  #summary: { readonly names: Names; passages: number; words: number; separator: ByteString } | undefined;

  get isUsed(): boolean {
    return this.#tags !== undefined || this.#summary !== undefined;
  }

  /** Reads a HIGHLIGHT or SUMMARIZE option. Returns false if the next argument is neither. */
  readOption(options: Options): boolean {
    const option = options.takeOne(["HIGHLIGHT", "SUMMARIZE"]);
    if (option === undefined) return false;
    const names = options.take("FIELDS") ? options.list().slice(0, 256) : undefined;
    if (option === "HIGHLIGHT") {
      const [open, close] = options.take("TAGS") ? [options.text("<tag>"), options.text("<tag>")] : ["<b>", "</b>"];
      this.#tags = { names, open, close };
      return true;
    }
    const summary = (this.#summary = { names, passages: 3, words: 20, separator: "... " });
    for (;;) {
      if (options.take("FRAGS")) summary.passages = options.integer(1, 1000);
      else if (options.take("LEN")) summary.words = options.integer(1, 10_000);
      else if (options.take("SEPARATOR")) summary.separator = options.text("<separator>");
      else return true;
    }
  }

  apply(text: ByteString, field: Field, query: Node, language: Language, steps: Steps): ByteString {
    const [tags, summary] = [this.#tags, this.#summary].map(
      (each) => each !== undefined && (each.names?.includes(field.name) ?? true),
    );
    if (field.type !== "TEXT" || !(tags || summary)) return text;
    const nodes = (this.#nodes ??= textNodesOf(query)).filter(({ fields }) => fields.includes(field));
    const tokens = tokensOf(text, language, steps);
    steps.step(this.#nodes.length + tokens.length * (4 + (nodes.length >>> 2)));
    const isFound = tokens.map(({ term }) => {
      const stem = field.flags.has("NOSTEM") ? undefined : stemOf(term);
      return nodes.some((node) =>
        node.kind === "pattern"
          ? node.pattern.matches(term)
          : node.term === term || (stem !== undefined && (node.stem === stem || node.stem === term)),
      );
    });
    const { open = "", close = "" } = tags ? this.#tags! : {};
    const marked = (first: number, last: number, start: number, end: number): ByteString => {
      let result = "";
      let from = start;
      for (let at = first; at <= last; at++) {
        if (!isFound[at]) continue;
        const token = tokens[at]!;
        const touches = (other: number, edge: keyof Token, own: number) =>
          other >= first && other <= last && isFound[other] && tokens[other]![edge] === own;
        steps.step((open.length + close.length) >>> 3);
        result += text.slice(from, token.start) + (touches(at - 1, "end", token.start) ? "" : open);
        result += text.slice(token.start, token.end) + (touches(at + 1, "start", token.end) ? "" : close);
        from = token.end;
      }
      return result + text.slice(from, end);
    };
    if (!summary || tokens.length === 0) return marked(0, tokens.length - 1, 0, text.length);
    const { separator } = this.#summary!;
    const passages = this.#passages(isFound);
    steps.step((passages.length * separator.length) >>> 3);
    return passages
      .map(([first, last]) => marked(first, last, tokens[first]!.start, tokens[last]!.end) + separator)
      .join("");
  }

  /**
   * Chooses the passages of a text for SUMMARIZE: the earliest ones that contain a word of the query. `isFound` says for each
   * word of the text whether it matches. Each passage is a pair with the indexes of its first and its last word. If no word
   * matches, the only passage is the beginning of the text.
   */
  #passages(isFound: readonly boolean[]): (readonly [number, number])[] {
    const { passages, words } = this.#summary!;
    const found: (readonly [number, number])[] = [];
    for (
      let at = Math.max(0, isFound.indexOf(true)), free = 0;
      at >= 0 && found.length < passages;
      at = isFound.indexOf(true, free)
    ) {
      const first = Math.max(free, at - Math.floor(words / 3));
      free = Math.min(isFound.length, first + words);
      found.push([first, free - 1]);
    }
    return found;
  }
}
