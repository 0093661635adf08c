// Runs the code of docs/client.md.
import { transform } from "esbuild";
import { describe, expect, it, vi } from "vitest";
import * as quorate from "../src/index.ts";
import { IMPORT, snippets } from "./docs-snippets.ts";
import { FakeCluster } from "./fake-cluster.ts";

describe("docs/client.md", () => {
  it("has code that runs from top to bottom", async () => {
    const cluster = await FakeCluster.start(4);
    const silent = vi.spyOn(console, "log").mockImplementation(() => {});
    const client = quorate.connect(cluster.urls);
    try {
      await client.mset({ stock: 3, "account:a": 10 });
      for (const snippet of snippets) {
        const bare = snippet
          .replace(IMPORT, "")
          .replace(/http:\/\/127\.0\.0\.1:800(\d)/g, (_, at: string) => cluster.urls[Number(at) - 1]!);
        const { code } = await transform(bare, { loader: "ts", format: "esm", target: "es2022" });
        const names = Object.keys(quorate);
        const wrapped = `return (async () => { ${/const client = connect/.test(code) ? "" : "const client = given;"} ${code} })();`;
        const run = new Function("given", ...names, wrapped) as (...args: unknown[]) => Promise<void>;
        await run(client, ...Object.values(quorate)).catch((error: unknown) => {
          throw new Error(`this code fails:\n${snippet}`, { cause: error });
        });
      }
      expect(snippets.length).toBeGreaterThan(8);
      expect(await client.get("account:b")).toBe("5");
      expect(await client.get("order:17")).toBe("Ada");
    } finally {
      silent.mockRestore();
      await client.close();
      await cluster.stop();
    }
  });
});
