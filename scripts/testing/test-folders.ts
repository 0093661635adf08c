// Finds what a selection of tests needs: folders with packages, and bundles. It imports no package, because it runs before any is
// installed.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, posix, sep } from "node:path";

/** The folder with the contracts of the ledger and their compiler. */
export const CONTRACTS = "services/ledger/contracts";

/**
 * Returns those of `folders` that Vitest needs with the arguments `args`; all of them unless the first argument selects files.
 *
 * A test needs a folder if the test or one of its helpers lies in that folder, or names it. Replicas read the compiled contracts
 * without an import, so each mention of the ledger counts for those.
 */
export function foldersOfTests(root: string, args: readonly string[], folders: readonly string[]): readonly string[] {
  const tests = testsIn(root, "");
  const selectedBy = (word: string): string[] => tests.filter((path) => path.includes(posix.normalize(word)));
  const firstOption = args.findIndex((word) => word.startsWith("-"));
  const filters = firstOption < 0 ? args : args.slice(0, firstOption);
  if (filters.length === 0 || filters.some((word) => selectedBy(word).length === 0)) return folders;
  const text = textWithHelpers(root, args.filter((word) => !word.startsWith("-")).flatMap(selectedBy));
  return folders.filter((folder) => {
    const name = folder.replaceAll(sep, "/");
    return new RegExp(name === CONTRACTS ? "[Ll]edger" : `^${name}/|${name}(/node_modules|")`, "m").test(text);
  });
}

/** For each bundle, a pattern for the paths and the texts of the tests that may need it. The command includes the console. */
const USERS_OF_BUNDLES = {
  simulator: /in-one-piece/,
  command:
    /\.all\.test\.ts|"quorate["/]|test-kit\/(cluster|process-cluster|proxy)|^packages\/(node|test-kit)\/|packages\/node\/console/m,
};

/** Returns the names of the bundles that these test files need. `vitest list` selects no file in advance, and so gets all bundles. */
export function bundlesOfTests(root: string, tests: readonly string[]): readonly string[] {
  const text = textWithHelpers(root, tests);
  return Object.entries(USERS_OF_BUNDLES).flatMap(([name, users]) =>
    tests.length === 0 || users.test(text) ? name : [],
  );
}

/** Returns the paths of all test files below a folder. It does not ask Git, because an unpacked archive has no repository. */
export function testsIn(root: string, folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (entry.isDirectory()) return /^(\.|node_modules$)/.test(entry.name) ? [] : testsIn(root, path);
    return path.endsWith(".test.ts") ? [path] : [];
  });
}

/** Matches the scripts that `npm start` and `npm test` run. They name other folders, but need only the packages of the root. */
const OF_THE_ROOT =
  /^scripts\/(\w+\.mjs|build\/(bundle|console|counted|sources|workspaces)\.ts|testing\/test-(folders|runs)\.ts)$/;

/** Returns the paths and the texts of the tests, and of all code outside `src` that they reach through relative paths. */
function textWithHelpers(root: string, tests: readonly string[]): string {
  const paths = new Set(tests);
  const texts: string[] = [];
  for (const path of paths) {
    const text = readFileSync(join(root, path), "utf8");
    texts.push(path, text);
    for (const [, name] of text.matchAll(/"([\w./-]+\.(?:ts|mjs))"/g)) {
      const helper = posix.join(posix.dirname(path), name!);
      if (!helper.includes("/src/") && !OF_THE_ROOT.test(helper) && existsSync(join(root, helper))) paths.add(helper);
    }
  }
  return texts.join("\n");
}
