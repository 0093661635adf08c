// Kubernetes' own tests of its storage in etcd.
import { beginScope, endScope } from "@quorate/test-kit";
import { EtcdClient } from "../../src/wire/client.ts";
import type { Suite } from "./suite.ts";
import { storageTests } from "./tools.ts";

/**
 * The name patterns of those tests of Kubernetes' storage layer that each run on a new cluster, because they need a store without
 * earlier revisions.
 */
const ALONE = [
  "TestTooLargeResourceVersionErrorForWatchList",
  "TestCorrectness",
  ...["false", "true"].flatMap((streams) =>
    ["", "WithConcurrentDecode"].map((decoding) => `^TestWatch$/RangeStream=${streams}/^WatchSemantics${decoding}$`),
  ),
];
const OTHERS = `${ALONE[0]}|${ALONE[1]}|^TestWatch$/RangeStream/^WatchSemantics(WithConcurrentDecode)?$`;
/** The subtests that Kubernetes skips for every etcd server, because they have no expected result there. */
const NOT_FOR_ETCD = /^TestWatch\/WatchResync\/.*sendInitialEvents=true,_RV=beforeResync$/;
const WARM_UP_TURNS = 10;

/**
 * Sends transactions and compactions to each replica. `TestCompact` allows 100 ms for these requests, and on a slow machine the
 * first ones can take longer, because Node.js must compile their code.
 */
async function warmUp(urls: readonly string[]): Promise<void> {
  const key = Buffer.from("warm-up");
  for (const url of urls) {
    const client = await EtcdClient.connect({ url });
    for (let turn = 0; turn < WARM_UP_TURNS; turn++) {
      const request = { compare: [{ key }], success: [{ requestPut: { key } }] };
      const { header } = await client.call<{ readonly header: { readonly revision: object } }>("Txn", request);
      await client.call("Compact", { revision: header.revision });
      await client.call("DeleteRange", { key });
    }
    client.close();
  }
}

export async function storageSuite(suite: Suite): Promise<void> {
  const { folder: cwd, program } = storageTests();
  /** The subtests that have failed or were skipped, keyed by the name of their test. */
  const problems = new Map<string, string[]>();
  for (const selection of [["-test.skip", OTHERS], ...ALONE.map((name) => ["-test.run", name])]) {
    beginScope();
    const { urls } = await suite.options.start();
    suite.env["ENDPOINTS"] = urls.join(",");
    if (selection[1] === OTHERS) await warmUp(urls);
    const output = await suite.output([program, "-test.v", "-test.parallel=1", ...selection], {
      cwd,
      timeoutMs: 900_000,
    });
    await endScope();
    for (const [, result, name = ""] of output.matchAll(/^ *--- (PASS|FAIL|SKIP): (\S+)/gm)) {
      if (result === "SKIP" && NOT_FOR_ETCD.test(name)) continue;
      const [test = ""] = name.split("/");
      problems.set(test, [...(problems.get(test) ?? []), ...(result === "PASS" ? [] : [`${result} ${name}`])]);
    }
    // Go prints the messages of a test before its result.
    const reasons = output.match(/(^.*\n){1,4}^ *--- FAIL.*|^panic.*/gm)?.join("\n");
    if (!/^PASS$/m.test(output)) suite.count(selection.join(" "), false, reasons ?? output.slice(-2000));
  }
  for (const [test, found] of problems) suite.count(test, found.length === 0, found.join(", "));
}
