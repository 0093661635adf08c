// The schemas from which the others are built.
import type { JsonWord } from "@quorate/client/api";
import { z } from "zod";

export const whole: z.ZodInt = z.int().min(0).max(Number.MAX_SAFE_INTEGER);
export const bytes: z.ZodType<{ readonly base64: string }> = z.strictObject({ base64: z.string() });

export const jsonWord: z.ZodType<JsonWord> = z
  .union([z.string(), z.number(), bytes])
  .describe("A word of a command. Text is sent as UTF-8, a number in decimal, base64 as its bytes.");
