import { describe, expect, it } from "vitest";
import { ReplyParser } from "../src/cluster/resp.ts";
import { printReply } from "../src/command-line/print-reply.ts";
import { wordsOf } from "../src/command-line/words.ts";

describe("a command line", () => {
  it("has the quotes and escapes of redis-cli", () => {
    expect(wordsOf("  SET a 1 ")).toEqual(["SET", "a", "1"]);
    expect(wordsOf(String.raw`SET "a b" "x\"\n\x41" '' 'it\'s \n'`)).toEqual(["SET", "a b", 'x"\nA', "", "it's \\n"]);
    expect(wordsOf(String.raw`SET k "\xff\x00"`)).toEqual(["SET", "k", { base64: "/wA=" }]);
    expect(wordsOf("SET 名 值")).toEqual(["SET", "名", "值"]);
  });

  it.each(['GET "a', "GET 'a", 'GET "a"b'])("refuses %s", (line) => {
    expect(() => wordsOf(line)).toThrow(/quote|missing/);
  });
});

it("the parser of replies returns the same wherever the bytes are split", () => {
  const bytes = Buffer.from(
    "+OK\r\n%1\r\n$3\r\na\r\n\r\n*2\r\n,inf\r\n_\r\n>1\r\n$1\r\n\xff\r\n=6\r\ntxt:hi\r\n-ERR no\r\n",
    "latin1",
  );
  for (let at = 0; at <= bytes.length; at++) {
    const parser = new ReplyParser();
    expect([...parser.push(bytes.subarray(0, at)), ...parser.push(bytes.subarray(at))]).toEqual([
      { kind: "text", value: "OK" },
      { kind: "value", value: { map: [["a\r\n", [{ double: "inf" }, null]]] } },
      { kind: "push", value: [{ base64: "/w==" }] },
      { kind: "text", value: "hi" },
      { kind: "value", value: { error: "ERR no" } },
    ]);
  }
});

describe("printReply", () => {
  it("prints nested replies as redis-cli does", () => {
    expect(printReply([["a", 1], [], null, { map: [["k", ["v", 2]]] }])).toBe(
      [
        '1) 1) "a"',
        "   2) (integer) 1",
        "2) (empty array)",
        "3) (nil)",
        '4) 1# "k" => 1) "v"',
        "      2) (integer) 2",
      ].join("\n"),
    );
  });

  it("shows bytes that are not text, and numbers that JSON cannot hold", () => {
    expect(printReply({ base64: "/wBB" })).toBe('"\\xff\\x00A"');
    expect(printReply({ integer: "9223372036854775807" })).toBe("(integer) 9223372036854775807");
    expect(printReply({ double: "inf" })).toBe("(double) inf");
    expect(printReply({ error: "ERR no" })).toBe("(error) ERR no");
  });
});
