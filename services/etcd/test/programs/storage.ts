// Kubernetes' own tests of its storage in etcd.
import { beginScope, endScope } from "@quorate/test-kit";
import type { Suite } from "./suite.ts";
import { storageTests } from "./tools.ts";

/**
 * The name patterns of those tests of Kubernetes' storage layer that each run on a new cluster, because they need a store without
 * earlier revisions.
 */
const ALONE = [
  "TestTooLargeResourceVersionErrorForWatchList",
  ...["false", "true"].flatMap((streams) =>
    ["", "WithConcurrentDecode"].map((decoding) => `^TestWatch$/RangeStream=${streams}/^WatchSemantics${decoding}$`),
  ),
];
const OTHERS = `${ALONE[0]}|^TestWatch$/RangeStream/^WatchSemantics(WithConcurrentDecode)?$`;

export async function storageSuite(suite: Suite): Promise<void> {
  const { folder: cwd, program } = storageTests();
  /** The subtests that have failed or were skipped, keyed by the name of their test. */
  const problems = new Map<string, string[]>();
  for (const selection of [["-test.skip", OTHERS], ...ALONE.map((name) => ["-test.run", name])]) {
    beginScope();
    suite.env["ENDPOINTS"] = (await suite.options.start()).urls.join(",");
    const output = await suite.output([program, "-test.v", "-test.parallel=1", ...selection], {
      cwd,
      timeoutMs: 900_000,
    });
    await endScope();
    for (const [, result, name = ""] of output.matchAll(/^ *--- (PASS|FAIL|SKIP): (\S+)/gm)) {
      const [test = ""] = name.split("/");
      problems.set(test, [...(problems.get(test) ?? []), ...(result === "PASS" ? [] : [`${result} ${name}`])]);
    }
    // Go prints the messages of a test before its result.
    const reasons = output.match(/(^.*\n){1,4}^ *--- FAIL.*|^panic.*/gm)?.join("\n");
    if (!/^PASS$/m.test(output)) suite.count(selection.join(" "), false, reasons ?? output.slice(-2000));
  }
  for (const [test, found] of problems) suite.count(test, found.length === 0, found.join(", "));
}
