import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { createLogger, type LogLevel, presentable } from "./logger.ts";

function recordingLogger(level: LogLevel = "info") {
  const lines: string[] = [];
  return { lines, logger: createLogger({ level, member: "a", write: (line) => void lines.push(line) }) };
}

describe("createLogger", () => {
  it("writes one line of JSON per message, with time, level, member and facts", () => {
    const { lines, logger } = recordingLogger();
    logger.warn({ peer: "b" }, "link lost");
    expect(lines).toHaveLength(1);
    expect(lines[0]).toMatch(/\n$/);
    expect(JSON.parse(lines[0]!)).toEqual({
      level: "warn",
      time: expect.stringMatching(/^\d{4}-\d\d-\d\dT/),
      member: "a",
      peer: "b",
      msg: "link lost",
    });
  });

  it("changes the level at run time", () => {
    const { lines, logger } = recordingLogger("error");
    logger.info({}, "suppressed");
    logger.setLevel("debug");
    logger.debug({}, "written");
    expect(lines.map((line) => JSON.parse(line).msg)).toEqual(["written"]);
  });

  it("hides the values of fields with secret names at any depth", async () => {
    const names = [
      "password",
      "userPassword",
      "token",
      "accessToken",
      "secret",
      "privateKey",
      "authorization",
      "AUTH",
      "pem",
      "cookie",
    ];
    await fc.assert(
      fc.property(fc.constantFrom(...names), fc.array(fc.constantFrom("a", "b"), { maxLength: 7 }), (name, path) => {
        const facts = path.reduceRight<object>((inner, step) => ({ [step]: inner, list: [inner] }), {
          [name]: "hunter2",
        });
        const { lines, logger } = recordingLogger();
        logger.error(facts, "message");
        logger.error({ error: Object.assign(new Error("x"), facts) }, "message");
        expect(lines.join("")).not.toContain("hunter2");
      }),
    );
  });

  it("limits the size of a line for any facts, including cycles", async () => {
    await fc.assert(
      fc.property(
        fc.object({
          maxDepth: 8,
          withBigInt: true,
          withTypedArray: true,
          withDate: true,
          withMap: true,
          withSet: true,
        }),
        (facts) => {
          expect(JSON.stringify(presentable(facts)).length).toBeLessThan(1_000_000);
        },
      ),
    );
    const cyclic: Record<string, unknown> = {
      bytes: new Uint8Array(1e6),
      text: "x".repeat(1e6),
      dump: "y".repeat(1e6),
    };
    cyclic["self"] = cyclic;
    cyclic["many"] = Array.from({ length: 10_000 }, (_, index) => index);
    const { lines, logger } = recordingLogger();
    logger.error(cyclic, "message");
    expect(lines[0]!.length).toBeLessThan(500_000);
    expect(JSON.parse(lines[0]!).dump).toMatch(/^y{65536}… \(1000000 characters\)$/);
  });

  it("writes the code, cause and stack of an error", () => {
    const cause = new Error("ENOSPC");
    const error = Object.assign(new Error("no space", { cause }), { code: "disk-full" });
    expect(presentable({ error })).toMatchObject({
      error: {
        message: "no space",
        code: "disk-full",
        cause: { message: "ENOSPC" },
        stack: expect.stringContaining("at "),
      },
    });
  });
});
