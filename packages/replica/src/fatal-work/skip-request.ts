// How `quorate skip` reaches a running replica: through two files in its data directory. So only the operator of this member can give
// the command, and it works even if the state is too old to know the users.
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import type { ForceRefusal } from "@quorate/engine";
import { onDevice } from "../base/storage-error.ts";

export type SkipAnswer = "signed" | ForceRefusal;

const REQUEST = "skip-request";
const ANSWER = "skip-answer";
const POLL_MS = 100;
/** The age above which a replica ignores a request, because a killed command may have left it. */
const REQUEST_MS = 10_000;

function put(path: string, text: string): void {
  writeFileSync(`${path}.tmp`, text);
  renameSync(`${path}.tmp`, path);
}

function take(path: string): string | undefined {
  if (!existsSync(path)) return undefined;
  const text = readFileSync(path, "utf8");
  rmSync(path, { force: true });
  return text;
}

/** Asks the replica of a data directory to sign the skip `name`. Resolves with undefined if no replica answers. */
export async function requestSkip(directory: string, name: string): Promise<SkipAnswer | undefined> {
  const until = Date.now() + REQUEST_MS;
  onDevice(`write to ${directory}`, () => {
    take(join(directory, ANSWER));
    put(join(directory, REQUEST), `${name} ${until}`);
  });
  for (; Date.now() < until + POLL_MS; await setTimeout(POLL_MS)) {
    const answer = take(join(directory, ANSWER));
    if (answer !== undefined) return answer as SkipAnswer;
  }
  take(join(directory, REQUEST));
  return undefined;
}

/** Answers the waiting request, if there is one. */
export function answerSkipRequest(directory: string, answer: (name: string) => SkipAnswer): void {
  const [name, until] = take(join(directory, REQUEST))?.split(" ") ?? [];
  if (name !== undefined && Date.now() < Number(until)) put(join(directory, ANSWER), answer(name));
}
