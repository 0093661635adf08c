import { readFile } from "node:fs/promises";
import { configProblem } from "./problem.ts";

const LENGTH_MIN = 32;

/** Returns the secret in the file at `path`, without surrounding white space. `key` names the setting in error messages. */
export async function readSecret(key: string, path: string): Promise<string> {
  const todo = "name a file with the output of openssl rand -hex 32";
  const text = await readFile(path, "utf8").catch(({ code }: NodeJS.ErrnoException) => {
    throw configProblem(key, `cannot read ${path} (${code}); ${todo}`);
  });
  if (text.trim().length < LENGTH_MIN)
    throw configProblem(key, `${path} has fewer than ${LENGTH_MIN} characters; ${todo}`);
  return text.trim();
}
