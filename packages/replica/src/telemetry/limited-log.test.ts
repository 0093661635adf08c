import { expect, it } from "vitest";
import { limitLines } from "./limited-log.ts";

it("limits lines with the same text, and reports later how many were omitted", () => {
  const lines: string[] = [];
  const write = (facts: object, text: string): void => void lines.push(`${text} ${JSON.stringify(facts)}`);
  let time = 0;
  const logger = limitLines({ debug: write, info: write, warn: write, error: write }, () => time);
  for (let count = 0; count < 100; count++) logger.warn({ count }, "refused");
  logger.info({}, "other");
  expect(lines).toHaveLength(21);
  time += 10_000;
  logger.warn({ count: 100 }, "refused");
  expect(lines.slice(21)).toEqual(['refused (more lines were omitted) {"omitted":80}', 'refused {"count":100}']);
});
