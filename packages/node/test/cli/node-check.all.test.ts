// Imitates releases of Node.js that change a private interface. Each case runs the check in a new process, in which one name in the
// code that uses the interface is replaced, so that Node.js does not know it.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { LOADER } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";

type Change = readonly [file: string, text: string, replacement: string];

const urlOf = (path: string): string => new URL(path, import.meta.url).href;
const sockets = (text: string, replacement: string): Change => ["socket-input.ts", text, replacement];

/** Each change, and a part of the interface's name that the error must contain. */
const CASES: readonly (readonly [...Change, named: string])[] = [
  [...sockets('"_http_common"', '"_http_moved"'), "_http_common"],
  [...sockets("parser.getCurrentBuffer", "parser.moved"), "_http_common"],
  [...sockets("prototype._init =", "prototype._moved ="), "_init"],
  ["stack-overflow.ts", "Maximum call stack", "Moved", "the message of a stack overflow"],
  ["stack-overflow.ts", "Invalid regular expression", "Moved", "the message of a stack overflow"],
  [...sockets("HTTPParser.kOnExecute", "HTTPParser.kMoved"), "kOnExecute"],
  [...sockets("parser.consume(handle)", "void handle"), "consume"],
  [...sockets("else parser.unconsume()", "else void 0"), "unconsume"],
  [...sockets("._parent", "._moved"), "_parent"],
  [...sockets("onhandshakestart", "onmoved"), "onhandshakestart"],
  [...sockets("tls.receive(", "tls.moved("), "receive"],
  [...sockets("tls.setVerifyMode(", "tls.moved("), "setVerifyMode"],
  [...sockets("._handle", "._moved"), "_handle"],
  [...sockets("handle?.reading", "handle?.moved"), "reading"],
  [...sockets("?.readStop()", "?.valueOf()"), "readStop"],
  [...sockets('"kBuffer"', '"kMoved"'), "kBuffer"],
  [...sockets('"kBufferCb"', '"kMoved"'), "kBufferCb"],
  [...sockets(".useUserBuffer(", ".moved("), "useUserBuffer"],
  [...sockets("socket.push = ", "socket.moved = "), "push"],
  [...sockets("_read.call(socket, 0)", "void 0"), "_read"],
  [...sockets("socket._write = ", "socket._moved = "), "_write"],
  [...sockets("socket._writev = ", "socket._moved = "), "_writev"],
  [...sockets("._httpMessage", "._moved"), "_httpMessage"],
  [...sockets('socket.on("data", ignore).off("data", ignore)', ""), "the HTTP parser"],
  [...sockets('once("keylog"', 'once("moved"'), "keylog after a hello"],
  ["tls-trials.ts", "dialed.write(keyUpdate(secret, records))", "", "keylog for key updates"],
  ["tls-trials.ts", "dialed.write(keyUpdate(PSK, 0))", "", "_tlsError"],
  ["byte-string.ts", "latin1Slice.call(bytes, start, end)", "latin1Slice.call(bytes, 1, end)", "latin1Slice"],
  ["measured-memory.ts", '"--expose-gc"', '"--no-expose-gc"', "--expose-gc"],
  ["check-node.ts", '"reallyExit"', '"moved"', "reallyExit"],
];

/** Runs the check in a new process, which must end by itself. Returns what it has printed. */
async function outcomeOf(change?: Change, { before = "", flags = [] as readonly string[] } = {}): Promise<string> {
  const program = `
    import { registerHooks } from "node:module";
    const [file, text, replacement] = ${JSON.stringify(change ?? [])};
    registerHooks({
      load(url, context, next) {
        const loaded = next(url, context);
        if (!url.endsWith("/" + file)) return loaded;
        if (!String(loaded.source).includes(text)) throw new Error(file + " lacks " + text);
        return { ...loaded, source: String(loaded.source).replaceAll(text, replacement) };
      },
    });
    const { checkNode } = await import("${urlOf("../../../server/src/node-check/check-node.ts")}");
    ${before}
    console.log(await checkNode().then(() => "passed", (error) => error.code + ": " + error.message));`;
  const words = [...flags, "--conditions=@quorate/source", "--import", LOADER, "--input-type=module", "-e", program];
  return (await promisify(execFile)(process.execPath, words)).stdout.trim();
}

describe.concurrent("the check of Node.js", () => {
  it.each(CASES)("names the interface if %s has no working %s", async (file, text, replacement, named) => {
    const outcome = await outcomeOf([file, text, replacement]);
    const [, name = outcome] = /^configuration: Quorate relies on (.*), which does not work/.exec(outcome) ?? [];
    expect(name).toContain(named);
    expect(outcome).toMatch(/use a tested release of Node\.js, 26\.\d+ to \d+\.\d+/);
    const page = readFileSync(new URL("../../../../docs/contributing/node-internals.md", import.meta.url), "utf8");
    expect(page.replaceAll("`", "")).toContain(`| ${name} |`);
  });

  it("passes if each turn of the event loop takes long", async () => {
    const before = `const sleep = () => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
      setImmediate(sleep).unref();
    };
    sleep();`;
    expect(await outcomeOf(undefined, { before })).toBe("passed");
  });

  it("passes if --stack-size exceeds the stack of the system", async () => {
    expect(await outcomeOf(undefined, { flags: ["--stack-size=65500"] })).toBe("passed");
  });

  it("leaves the flags of V8 as they were, so that cached code stays valid", async () => {
    const before = `const { cachedDataVersionTag } = await import("node:v8");
      const tag = cachedDataVersionTag();
      process.on("exit", () => console.log(tag === cachedDataVersionTag()));`;
    expect(await outcomeOf(undefined, { before })).toBe("passed\ntrue");
  });
});
