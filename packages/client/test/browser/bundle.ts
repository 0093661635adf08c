// Bundles the client for browsers.
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

/** The client as a module, or as a script that defines the global `quorate`. */
export function bundleClient(format: "esm" | "iife"): Promise<string> {
  return bundle(new URL("../../src/index.ts", import.meta.url), format);
}

/** `@quorate/client/receipts` as a script that defines the global `quorate`. */
export function bundleReceipts(): Promise<string> {
  return bundle(new URL("../../src/receipts/index.ts", import.meta.url), "iife");
}

/** The page of the browser tests, with the client. */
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
