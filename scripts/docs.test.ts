// Checks the documentation against the repository: links, commands and scripts.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { atScale } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { EXIT } from "../packages/node/src/cli/base/exit-code.ts";
import { createProgram, runCommand } from "../packages/node/src/cli/program.ts";
import { blocksOf } from "../packages/node/test/cli/console-examples.ts";
import { main as runSim } from "../packages/sim/src/cli/main.ts";
import { workspacesOf } from "./build/workspaces.ts";
import { anchorOf } from "./docs/anchor.ts";
import { commandPages } from "./docs/command-pages.ts";
import { referencePages } from "./docs/reference-pages.ts";
import { figureFiles } from "./figures/figures.ts";

const root = join(import.meta.dirname, "..");
const GUIDES = "packages/node/test/cli/guides.all.test.ts";
const ETCD_PAGES = "packages/node/test/cli/etcd-pages.all.test.ts";
const REDIS_PAGES = "services/redis/test/redis-page.all.test.ts";
const ONE_CLUSTER = "packages/node/test/cli/one-cluster.all.test.ts";
const VOTE_PAGES = "packages/node/test/cli/votes-docs.all.test.ts";
const SKIPPED = ["node_modules", ".git", ".campaign", "dist"];

function markdownIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return SKIPPED.includes(entry.name) ? [] : markdownIn(path);
    return entry.name.endsWith(".md") ? [path] : [];
  });
}

const pages = markdownIn(".").map((path) => ({
  path: relative(".", path),
  text: readFileSync(join(root, path), "utf8"),
}));

/** Returns the URL fragments that GitHub generates for the headings of a Markdown page. */
function anchorsOf(text: string): ReadonlySet<string> {
  const headings = [...text.replace(/```[\s\S]*?```/g, "").matchAll(/^#+ (.*)$/gm)];
  return new Set(headings.map(([, heading = ""]) => anchorOf(heading)));
}

/** Returns the command lines in the `sh` and `console` code blocks of a Markdown page, without prompts and output. */
function shellLines(text: string): string[] {
  return [
    ...blocksOf(text).flatMap((block) => block.split("\n")),
    ...blocksOf(text, "console").flatMap((block) => block.match(/(?<=^\w*\$ ).*/gm) ?? []),
  ];
}

/** For each documentation page with shell commands, the test files that read the page and run its commands. */
const RUN_BY: Readonly<Record<string, readonly string[]>> = {
  "README.md": ["scripts/first-hour.all.test.ts"],
  "docs/audit.md": ["packages/node/test/cli/audit.all.test.ts"],
  "docs/backup.md": [GUIDES, ONE_CLUSTER],
  "docs/bootstrap.md": ["scripts/deploy-pages.all.test.ts"],
  "docs/bridge.md": [GUIDES],
  "docs/byzantine-access.md": ["packages/node/test/cluster/byzantine-access.all.test.ts"],
  "docs/client.md": ["scripts/first-hour.all.test.ts"],
  "docs/compose.md": ["deploy/test/compose.ts"],
  "docs/configuration.md": [GUIDES],
  "docs/encryption.md": [GUIDES],
  "docs/etcd-kubernetes.md": [ETCD_PAGES],
  "docs/etcd-migration.md": [ETCD_PAGES],
  "docs/etcd.md": [ETCD_PAGES],
  "docs/fatal-work.md": ["packages/node/test/fatal-work/processes.all.test.ts"],
  "docs/feeds.md": ["packages/node/test/feeds/feeds.all.test.ts", "services/redis/test/programs/forward.all.test.ts"],
  "docs/files.md": ["services/redis/test/programs/juicefs.all.test.ts"],
  "docs/getting-started.md": ["scripts/first-hour.all.test.ts"],
  "docs/http.md": ["services/http/test/docs.test.ts"],
  "docs/kubernetes.md": ["deploy/test/kubernetes.ts"],
  "docs/ledger-migration.md": ["services/ledger/test/ledger-migration.ts"],
  "docs/ledger.md": ["services/ledger/test/programs/tools.all.test.ts", GUIDES],
  "docs/members.md": ["packages/node/test/members/verbs.all.test.ts", GUIDES, ONE_CLUSTER],
  "docs/observers.md": ["packages/node/test/members/observers.all.test.ts"],
  "docs/performance.md": [GUIDES],
  "docs/proxy.md": ["packages/node/test/cli/proxy.all.test.ts"],
  "docs/receipts.md": ["packages/node/test/client/receipts.all.test.ts"],
  "docs/recover.md": ["packages/node/test/cli/recover.all.test.ts"],
  "docs/redis-migration.md": ["services/redis/test/programs/migration.all.test.ts"],
  "docs/redis.md": [REDIS_PAGES, GUIDES, ONE_CLUSTER],
  "docs/reference/dag-files.md": ["packages/sim/src/cli/main.all.test.ts"],
  "docs/reference/histories.md": ["packages/sim/src/cli/main.all.test.ts"],
  "docs/reference/redis.md": [REDIS_PAGES, GUIDES],
  "docs/reference/stake.md": ["packages/node/test/cli/stake-page.all.test.ts"],
  "docs/regions.md": ["packages/node/test/cli/regions.all.test.ts"],
  "docs/repair.md": [GUIDES, "packages/node/test/archive/mistake.all.test.ts"],
  "docs/retries.md": [REDIS_PAGES],
  "docs/s3.md": ["packages/node/test/deploy/s3.all.test.ts"],
  "docs/search.md": ["services/search/test/module/docs.test.ts"],
  "docs/server.md": ["scripts/archive.all.test.ts", GUIDES],
  "docs/stake.md": ["packages/node/test/cli/stake-page.all.test.ts"],
  "docs/step-rate.md": ["services/ledger/test/cli.all.test.ts"],
  "docs/tenants.md": [REDIS_PAGES],
  "docs/tls.md": ["packages/node/test/cli/tls-page.all.test.ts", GUIDES],
  "docs/traces.md": ["services/ledger/test/programs/tools.all.test.ts"],
  "docs/upgrades.md": ["packages/node/test/levels/upgrade.all.test.ts"],
  "docs/users.md": [REDIS_PAGES, ONE_CLUSTER],
  "docs/votes.md": [VOTE_PAGES, ONE_CLUSTER],
};

describe("documentation", () => {
  it.each(pages)("$path links only to existing pages and headings", ({ path, text }) => {
    const prose = text.replace(/```[\s\S]*?```/g, "").replace(/`[^`\n]*`/g, "");
    for (const [, target = "", anchor] of prose.matchAll(/\]\(([^)#\s]*)(?:#([^)]*))?\)/g)) {
      if (/^[a-z]+:/.test(target)) continue;
      const file = target === "" ? join(root, path) : join(root, dirname(path), target);
      expect(existsSync(file), `${path} links to ${target}`).toBe(true);
      if (anchor === undefined) continue;
      expect([...anchorsOf(readFileSync(file, "utf8"))], `${path} links to ${target}#${anchor}`).toContain(anchor);
    }
  });

  const textOf = (path: string): string => readFileSync(join(root, path), "utf8");

  it("has the tables and plots of the recorded experiments (run `npm run docs` to draw them again)", () => {
    for (const [path, text] of figureFiles()) expect(textOf(path), path).toBe(text);
  });

  it("has the errors, limits, settings and interface of modules of the code (run `npm run docs` to write them again)", () => {
    for (const [path, text] of referencePages()) expect(textOf(`docs/${path}`), path).toBe(text);
  });

  it.each([
    ["README.zh.md", "README.md"],
    ...readdirSync(join(root, "docs/zh")).map((name) => [`docs/zh/${name}`, `docs/${name}`]),
  ])("%s has the code, the sections, the figures and the links of %s", (...paths) => {
    const [chinese, english] = paths.map((path) => {
      const text = textOf(path);
      return {
        code: text.match(/```[\s\S]*?```|`[^`\n]+`/g)?.sort(),
        sections: text.match(/^#+ /gm),
        figures: text.match(/(?<=\| )[\d,.*]+(?= \|)/g),
        // A link within the page names a translated heading.
        links: [...text.matchAll(/\]\((.+?)\)/g)]
          .map(([, target]) => basename(target!).replace(/\.zh|^#.*/, ""))
          .sort(),
      };
    });
    expect(chinese).toEqual(english);
  });

  it("has a README of at most 1,000 words, so that a new reader reaches its end", () => {
    expect(textOf("README.md").match(/\S+/g)!.length).toBeLessThanOrEqual(1000);
  });

  it("has each page in the index", () => {
    const guides = pages.map(({ path }) => path).filter((path) => /^docs\/(?!README|decisions)/.test(path));
    expect(guides.filter((path) => !textOf("docs/README.md").includes(`(${relative("docs", path)})`))).toEqual([]);
  });

  it("mentions feature levels only for upgrades, for contributors, and in generated pages", () => {
    const isReference =
      /^(CHANGELOG|CONTRIBUTING|docs\/(commands(\/internal)?\.md|contributing\/|decisions\/|reference\/(design-terms|errors|modules|specification)))/;
    const mentions = pages.filter(({ path, text }) => !isReference.test(path) && /feature\s+level/i.test(text));
    expect(mentions.map(({ path }) => path)).toEqual(["docs/upgrades.md"]);
  });

  it("names learners only for contributors, and in generated pages", () => {
    const isExempt =
      /^docs\/(architecture|commands|decisions|protocol|simulator|reference\/(design-terms|errors|specification))/;
    const forUsers = pages.filter(({ path }) => /^(README|docs\/)/.test(path) && !isExempt.test(path));
    expect(forUsers.filter(({ text }) => /\blearner/i.test(text)).map(({ path }) => path)).toEqual([]);
  });

  it("leads from a use to each example, and names only commands that exist", () => {
    const uses = textOf("docs/uses.md");
    for (const { path } of pages) if (/^examples\/.*README/.test(path)) expect(uses).toContain(`(../${path})`);
    const reference = [...commandPages().values(), textOf("docs/reference/redis.md")].join("\n");
    for (const [, name] of uses.matchAll(/`([A-Z.]+)`/g))
      expect(reference).toMatch(new RegExp(`### ${name}\n|\`${name}\``));
  });

  it("names only scripts that package.json has", () => {
    const scripts = Object.keys(JSON.parse(readFileSync(join(root, "package.json"), "utf8")).scripts);
    for (const { path, text } of pages) {
      for (const [, name = ""] of text.matchAll(/npm run (?:-s )?([a-z][a-z:]*)/g))
        expect(scripts, `${path}: npm run ${name}`).toContain(name);
    }
  });

  const shown = pages.flatMap(({ path, text }) =>
    shellLines(text).flatMap((line) => {
      const [, command, words] = /^npm run (?:-s )?(quorate|sim) -- ([^|>&]+)$/.exec(line) ?? [];
      if (words === undefined) return [];
      return [{ path, line, run: command === "sim" ? runSim : runCommand, argv: words.trim().split(/\s+/) }];
    }),
  );
  // Commands with the reader's own files, and calls to a running cluster, have tests of their own.
  const isRunnable = (word: string) => !/\.(dag|jsonl|json)$/.test(word) && !["--live", "call"].includes(word);
  const runnable = shown.filter(({ argv }) => argv.every(isRunnable));

  // An interactive zsh, the shell of macOS, passes a comment as arguments, and refuses a pattern that matches no file.
  it("shows no command with a comment, an unquoted ? or [, or a fixed process id", () => {
    const isUnfit = (line: string): boolean =>
      /(^|\s)#|\w[?[]|\bkill( -\w+)? \d/.test(line.replace(/'[^']*'|"[^"]*"/g, "TEXT"));
    const lines = pages.flatMap(({ path, text }) => shellLines(text).map((line) => ({ path, line })));
    expect(lines.filter(({ line }) => isUnfit(line))).toEqual([]);
  });

  it("shows commands", () => {
    expect(runnable.length).toBeGreaterThan(4);
  });

  // The simulations do not depend on the scale, and take a tenth of the time of all quick tests.
  it.each(runnable.filter(({ run }) => run !== runSim || atScale("all")))("$path: $line", async ({ argv, run }) => {
    let output = "";
    const write = (text: string): void => void (output += text);
    const code = await run(argv, { stdout: write, stderr: write });
    // Some pages show a configuration that is refused.
    expect([EXIT.ok, EXIT.configuration], output).toContain(code);
    expect(output).not.toBe("");
  });

  it("names a test for each guide with other commands than tests, examples and those above", () => {
    const isCovered = (line: string): boolean =>
      /^(\w+=\S+ )?npm run (test:|example\b|sim -- --live\b)/.test(line) || runnable.some((one) => one.line === line);
    // The Chinese pages have the code of the English ones. The pages for contributors show the tools of the repository.
    const guides = pages.filter(({ path }) => /^(README.md|docs\/(?!zh|contributing)|examples\/)/.test(path));
    const needTests = guides.filter(({ text }) => !shellLines(text).every(isCovered)).map(({ path }) => path);
    expect(needTests.sort()).toEqual(Object.keys(RUN_BY).sort());
    for (const [page, tests] of Object.entries(RUN_BY))
      for (const test of tests) expect(textOf(test).includes(page), `${test} names ${page}`).toBe(true);
  });

  it("shows every package in the architecture", () => {
    const [page, picture] = ["architecture.md", "pictures/layout.svg"].map((path) =>
      readFileSync(join(root, "docs", path), "utf8"),
    );
    for (const { folder } of workspacesOf(root)) {
      expect(page).toContain(`| \`${folder}\` |`);
      if (folder !== "packages/test-kit") expect(picture).toContain(`>${basename(folder)}</text>`);
    }
  });

  it("names only paths that exist", () => {
    for (const { path, text } of pages)
      for (const [, named = ""] of text.matchAll(/`((?:packages|services|scripts)\/[\w./-]+)`/g))
        if (!/NAME|node\/console|ledger\/artifacts/.test(named))
          expect(existsSync(join(root, named)), `${path}: ${named}`).toBe(true);
  });

  it("describes the product with the same sentence in the README, the packages and the help", () => {
    const description = createProgram({ stdout: () => {}, stderr: () => {}, env: {}, exitCode: EXIT.ok }).description();
    const packages = ["", "packages/node/"].flatMap((folder) => [`${folder}README.md`, `${folder}package.json`]);
    const paths = [...packages, "deploy/helm/quorate/Chart.yaml", "site/config.mjs"];
    expect(paths.filter((path) => !textOf(path).includes(description))).toEqual([]);
  });

  it("explains every verb of the quorate command", () => {
    const text = pages.map((page) => page.text).join("\n");
    const program = createProgram({ stdout: () => {}, stderr: () => {}, env: {}, exitCode: EXIT.ok });
    for (const command of program.commands) expect(text).toContain(`quorate ${command.name()}`);
  });
});
