// Builds the console into static files, packages/node/console, which replicas serve. They are rebuilt if a source is newer.
import { copyFileSync, existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { newestSource, replaceFolder } from "./sources.ts";

/** Builds the web console unless it is up to date. Returns the folder with `index.html` and the files that it loads. */
export async function buildConsole(root: string): Promise<string> {
  const home = join(root, "packages/console");
  const folder = join(root, "packages/node/console");
  const page = join(folder, "index.html");
  if (existsSync(page) && statSync(page).mtimeMs > newestSource(root)) return folder;
  const { build } = await import("esbuild");
  const temporary = `${folder}-${process.pid}`;
  const { metafile } = await build({
    entryPoints: [join(home, "src/main.tsx")],
    outdir: temporary,
    entryNames: "[name]-[hash]",
    chunkNames: "[name]-[hash]",
    bundle: true,
    splitting: true,
    minify: true,
    charset: "utf8",
    format: "esm",
    platform: "browser",
    target: "es2022",
    jsx: "automatic",
    jsxImportSource: "preact",
    conditions: ["@quorate/source"],
    metafile: true,
    logLevel: "warning",
  });
  const outputs = Object.entries(metafile.outputs);
  const [script, { cssBundle }] = outputs.find(([, { entryPoint }]) => entryPoint?.endsWith("main.tsx"))!;
  const html = readFileSync(join(home, "src/index.html"), "utf8")
    .replace("main.tsx", basename(script))
    .replace("style.css", basename(cssBundle!));
  copyFileSync(join(home, "src/icon.svg"), join(temporary, "icon.svg"));
  writeFileSync(join(temporary, "index.html"), html);
  replaceFolder(folder, temporary);
  return folder;
}

if (import.meta.main) await buildConsole(join(import.meta.dirname, "../.."));
