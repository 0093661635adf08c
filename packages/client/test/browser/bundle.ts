// Bundles the client for browsers.
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

/** Bundles the client as an ES module, or as a script that defines the global `quorate`. */
export function bundleClient(format: "esm" | "iife"): Promise<string> {
  return bundle(new URL("../../src/index.ts", import.meta.url), format);
}

/** Bundles `@quorate/client/receipts` as a script that defines the global `quorate`. */
export function bundleReceipts(): Promise<string> {
  return bundle(new URL("../../src/receipts/index.ts", import.meta.url), "iife");
}

/** Bundles the script of the browser test page, together with the client. */
export function bundlePage(): Promise<string> {
  return bundle(new URL("page.ts", import.meta.url), "esm");
}

async function bundle(entry: URL, format: "esm" | "iife"): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(entry)],
    bundle: true,
    minify: true,
    write: false,
    format,
    globalName: "quorate",
    platform: "browser",
    target: "es2022",
    conditions: ["@quorate/source"],
  });
  return outputFiles[0]!.text;
}
