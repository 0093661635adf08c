import { readFile } from "node:fs/promises";
import { configProblem } from "./problem.ts";

const LENGTH_MIN = 32;

/** The content of the file that the setting `key` names, without white space around it. */
export async function readSecret(key: string, path: string): Promise<string> {
  const todo = "name a file with the output of openssl rand -hex 32";
  const text = await readFile(path, "utf8").catch(({ code }: NodeJS.ErrnoException) => {
    throw configProblem(key, `cannot read ${path} (${code}); ${todo}`);
  });
  if (text.trim().length < LENGTH_MIN)
    throw configProblem(key, `${path} has fewer than ${LENGTH_MIN} characters; ${todo}`);
  return text.trim();
}
