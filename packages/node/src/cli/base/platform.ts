// The systems and the versions of Node.js on which the command runs.
import { StorageError } from "@quorate/replica";
import { type Logger, TESTED_NODE_RELEASES } from "@quorate/server";

/** The verbs that write no file. Windows refuses all others, so that a new verb is refused until it is listed here. */
const VERBS_WITHOUT_FILES = [
  "bridge",
  "call",
  "explain",
  "forward",
  "level",
  "member",
  "plan",
  "proxy",
  "status",
  "vote",
];

/** The major versions of Node.js on which the CI runs the tests. */
export const TESTED_NODE_VERSIONS: readonly number[] = [
  ...new Set(TESTED_NODE_RELEASES.map((release) => Number.parseInt(release, 10))),
];

/** Throws on Windows if the verb may store data. Node.js can neither sync a directory there, nor lock one with a socket. */
export function checkPlatform(verb: string): void {
  if (process.platform !== "win32" || VERBS_WITHOUT_FILES.includes(verb)) return;
  throw new StorageError(
    "configuration",
    `quorate ${verb} may store data, so it does not run on Windows; run it inside WSL 2`,
  );
}

/** Warns about an untested major version, because `checkNode` cannot notice each change of the private interfaces. */
export function checkNodeVersion(version: string, logger: Pick<Logger, "warn">): void {
  if (TESTED_NODE_VERSIONS.includes(Number.parseInt(version, 10))) return;
  logger.warn(
    { version, tested: TESTED_NODE_VERSIONS },
    "this major version of Node.js is untested; use a tested one in production",
  );
}
