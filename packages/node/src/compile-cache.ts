// Keeps V8's compiled code of the command between starts, which saves 10 to 15 % of a start's CPU time.
//
// V8 runs cached code without checking it. A user with write access to the cache could therefore read the keys of the replica.
// The cache is therefore used only if no other user except root can enter its folder, or change any folder above it.
import { mkdirSync, realpathSync, statSync } from "node:fs";
import module from "node:module";
import { dirname, join } from "node:path";

/** Node.js writes the cache when the process exits, which a killed replica never does. So it is also written after this time. */
const FLUSH_AFTER_MS = 10_000;
const WRITABLE_BY_OTHERS = 0o022;
const OPEN_TO_OTHERS = 0o077;
/** In a folder with this bit, such as `/tmp`, a user can rename or remove only that user's own entries. */
const STICKY = 0o1000;

/** Turns the cache on, if it has a safe folder. The variables `NODE_COMPILE_CACHE` and `NODE_DISABLE_COMPILE_CACHE` take precedence. */
export function useCompileCache(env: NodeJS.ProcessEnv): void {
  const isDecided = env["NODE_COMPILE_CACHE"] !== undefined || env["NODE_DISABLE_COMPILE_CACHE"] !== undefined;
  const folder = isDecided ? undefined : safeCacheFolder(env);
  if (folder !== undefined) module.enableCompileCache(folder);
  setTimeout(module.flushCompileCache, FLUSH_AFTER_MS).unref();
}

/** Makes the folder of the cache and returns its real path. Returns undefined if it cannot be made, or is not safe. */
export function safeCacheFolder(env: NodeJS.ProcessEnv): string | undefined {
  const { CACHE_DIRECTORY: ofSystemd, HOME: home, XDG_CACHE_HOME: caches = home && join(home, ".cache") } = env;
  const path = ofSystemd || (caches && join(caches, "quorate"));
  if (!path) return undefined;
  try {
    const folder = makeIfSafe(path);
    // Node.js makes further folders inside, whose modes depend on the umask.
    return folder !== undefined && (statSync(folder).mode & OPEN_TO_OTHERS) === 0 ? folder : undefined;
  } catch {
    // The file system may be read-only, and the command works without a cache.
    return undefined;
  }
}

/** Checks each folder before it makes the next, so that `sudo` leaves no folder of root in the home of another user. */
function makeIfSafe(path: string): string | undefined {
  if (statSync(path, { throwIfNoEntry: false }) === undefined) {
    if (makeIfSafe(dirname(path)) === undefined) return undefined;
    mkdirSync(path, { mode: 0o700, recursive: true });
  }
  const real = realpathSync(path);
  return isProtected(real) ? real : undefined;
}

function isProtected(folder: string): boolean {
  const { mode, uid } = statSync(folder);
  const hasTrustedOwner = uid === 0 || uid === process.geteuid!();
  const keepsOthersOut = (mode & WRITABLE_BY_OTHERS) === 0 || (mode & STICKY) !== 0;
  const parent = dirname(folder);
  return hasTrustedOwner && keepsOthersOut && (parent === folder || isProtected(parent));
}
