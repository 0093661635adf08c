// The client as a bundle for browsers.
import { runInNewContext } from "node:vm";
import { gzipSync } from "node:zlib";
import { afterEach, describe, expect, it } from "vitest";
import { FakeCluster } from "../fake-cluster.ts";
import { bundleClient } from "./bundle.ts";

let cluster: FakeCluster | undefined;
afterEach(() => cluster?.stop());

/** The maximum size of the gzipped browser bundle, as stated in docs/client.md. */
const GZIP_BYTES_MAX = 23_000;

describe("the browser bundle", () => {
  it(`has at most ${GZIP_BYTES_MAX} bytes with gzip`, async () => {
    const code = await bundleClient("esm");
    const gzipped = gzipSync(code, { level: 9 }).length;
    console.info(`@quorate/client: ${code.length} bytes minified, ${gzipped} with gzip`);
    expect(gzipped).toBeLessThanOrEqual(GZIP_BYTES_MAX);
  });

  it("runs with only the globals of browsers", async () => {
    cluster = await FakeCluster.start(3);
    const code = await bundleClient("iife");
    expect(code).not.toMatch(/\bprocess\b|\bBuffer\b|\brequire\(|node:/);
    // The script returns JSON, because objects of another realm are not equal.
    const page = {
      ...{ fetch, AbortController, AbortSignal, TextEncoder, TextDecoder, URL, performance, crypto, atob, btoa },
      ...{ setTimeout: (run: () => void, ms: number) => Number(setTimeout(run, ms)), clearTimeout, Uint8Array },
      urls: cluster.urls,
    };
    const script = `${code}
      (async () => {
        const client = quorate.connect(urls, { byzantine: 1 });
        const watch = client.watch({ key: "a" });
        await watch.started;
        const results = [await client.set("a", "1"), await client.incr("n"), (await watch.next()).value.event];
        await watch.return();
        const lease = await client.lock("server");
        results.push(await lease.fenced.get("a"), await lease.release());
        await client.close();
        return JSON.stringify(results);
      })()`;
    expect(await (runInNewContext(script, page) as Promise<string>)).toBe('[true,1,"set","1",true]');
  });
});
