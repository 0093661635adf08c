// `npm run site` builds the documentation as a static website with search in dist/site, with the tour and the playground of the
// console. `--base /PATH/` is for a site below the root of its host, and `--serve` shows the result.
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, extname, join, relative } from "node:path";
import { parseArgs } from "node:util";
import { build, serve } from "vitepress";
import { buildConsole } from "../scripts/build/console.ts";

const site = import.meta.dirname;
const root = dirname(site);
/**
 * The staging folder, into which the pages of the documentation are copied before VitePress builds the website from them. It is
 * inside the site's folder, because VitePress compiles each page to a module whose imports must find the site's `node_modules`.
 */
const stage = join(site, "dist");
const LINK = /(!?)(\[[^\]]*\])\(([^)#\s:]+)(#[^)]*)?\)/g;

const { values } = parseArgs({
  options: {
    base: { type: "string", default: "/" },
    out: { type: "string", default: join(root, "dist/site") },
    serve: { type: "boolean" },
  },
});

rmSync(stage, { recursive: true, force: true });
stagePage("README.md");
const lessons = join(stage, "public/learn");
cpSync(await buildConsole(root), join(lessons, "console"), { recursive: true });
renameSync(join(lessons, "console/index.html"), join(lessons, "index.html"));
const settings = JSON.stringify({ base: values.base, outDir: values.out });
write(
  ".vitepress/config.mjs",
  `import { configure } from "../../config.mjs";\nexport default configure(${settings});\n`,
);
await build(stage);
if (values.serve) await serve({ root: stage });

/**
 * Copies a page to the staging folder, and recursively all pages and pictures that it links to. Linked source files and folders
 * become pages too.
 */
function stagePage(path) {
  if (existsSync(join(stage, pageOf(path)))) return;
  // The empty file marks the page as visited, so that a cycle of links does not recurse forever.
  write(pageOf(path), "");
  const follow = (_, isPicture, label, target, anchor = "") => {
    const linked = join(dirname(pageOf(path)), target);
    if (isPicture) write(linked, readFileSync(join(root, linked)));
    else stagePage(linked);
    return `${isPicture}${label}(./${relative(dirname(pageOf(path)), isPicture ? linked : pageOf(linked))}${anchor})`;
  };
  // Odd parts are code blocks.
  const parts = markdownOf(path).split(/(^````[\s\S]*?^````$|^```[\s\S]*?^```$)/m);
  const prose = (text) => text.replace(/^<!--.*-->$/gm, "").replace(LINK, follow);
  write(pageOf(path), parts.map((part, at) => (at % 2 === 0 ? prose(part) : part)).join(""));
}

function pageOf(path) {
  if (isFolder(path)) return join(path, "index.md");
  return path.endsWith(".md") ? path.replace(/README\.md$/, "index.md") : `${path.replace(/\.(\w+)$/, "-$1")}.md`;
}

function markdownOf(path) {
  const readme = join(path, "README.md");
  if (isFolder(path) && existsSync(join(root, readme))) return markdownOf(readme);
  if (isFolder(path))
    return [`# ${basename(path)}\n`, ...readdirSync(join(root, path)).map((name) => `- [${name}](${name})`)].join("\n");
  const text = readFileSync(join(root, path), "utf8");
  if (path.endsWith(".md")) return text;
  const language = { ".sol": "solidity", ".ts": "ts", ".yaml": "yaml", ".yml": "yaml" }[extname(path)] ?? "text";
  return `---\nsearch: false\n---\n# ${path}\n\n\`\`\`\`${language}\n${text}\n\`\`\`\`\n`;
}

function isFolder(path) {
  return statSync(join(root, path)).isDirectory();
}

function write(path, content) {
  mkdirSync(dirname(join(stage, path)), { recursive: true });
  writeFileSync(join(stage, path), content);
}
