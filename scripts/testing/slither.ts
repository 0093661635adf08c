// Runs Slither over the contracts of the ledger. Fails for a finding without a reason in `slither.txt`, and for a reason without a finding.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const CONTRACTS = join(import.meta.dirname, "../../services/ledger/contracts");

/**
 * The source of a script that imitates the native Solidity compiler `solc`, which the static analyzer Slither expects. The script
 * calls the JavaScript version of the compiler, which the project's build uses.
 */
const SOLC = `#!${process.execPath}
const { readFileSync } = require("node:fs");
const solc = require(${JSON.stringify(join(CONTRACTS, "node_modules/solc"))});
const find = (path) => ({ contents: readFileSync(path, "utf8") });
console.log(process.argv.includes("--version") ? "Version: " + solc.version() : solc.compile(readFileSync(0, "utf8"), { import: find }));
`;

interface Element {
  readonly type: string;
  readonly name: string;
  readonly source_mapping: { readonly filename_relative: string };
  readonly type_specific_fields?: { readonly parent?: Element };
}

interface Finding {
  readonly check: string;
  readonly description: string;
  readonly elements: readonly Element[];
}

function analyze(folder: string): readonly Finding[] {
  const solc = join(folder, "solc.cjs");
  const input = join(folder, "input.json");
  const output = join(folder, "output.json");
  const files = readdirSync(CONTRACTS).filter((file) => file.endsWith(".sol"));
  const sources = Object.fromEntries(
    files.map((file) => [file, { content: readFileSync(join(CONTRACTS, file), "utf8") }]),
  );
  const remappings = ["@openzeppelin/=node_modules/@openzeppelin/"];
  writeFileSync(solc, SOLC, { mode: 0o755 });
  writeFileSync(
    input,
    JSON.stringify({ language: "Solidity", sources, settings: { optimizer: { enabled: true }, remappings } }),
  );
  const flags = ["--compile-force-framework", "solc-json", "--solc", solc, "--json", output, "--fail-none"];
  const ignored = ["--exclude-informational", "--exclude-optimization"];
  const { error, status, stderr } = spawnSync("slither", [input, ...flags, ...ignored], {
    cwd: CONTRACTS,
    encoding: "utf8",
  });
  if (error !== undefined)
    throw new Error("slither does not start; run pipx install slither-analyzer==0.11.6", { cause: error });
  if (status !== 0) throw new Error(`slither has failed: ${stderr}`);
  const { error: failure, results } = JSON.parse(readFileSync(output, "utf8"));
  if (failure) throw new Error(`slither has failed: ${failure}`);
  return results.detectors ?? [];
}

/**
 * Returns the location of a finding of the static analyzer Slither, as `Contract.function`. The accepted findings are listed by
 * this location in `slither.txt`. It has no line numbers, so that an edit elsewhere in a contract does not invalidate that list.
 */
function placeOf({ name, type, type_specific_fields: fields }: Element): string {
  const own = type === "node" ? [] : [name];
  return [...(fields?.parent === undefined ? [] : [placeOf(fields.parent)]), ...own].join(".");
}

const folder = mkdtempSync(join(tmpdir(), "slither-"));
try {
  const own = analyze(folder).filter(
    ({ elements }) => !elements[0]!.source_mapping.filename_relative.includes("node_modules"),
  );
  const found = new Map(
    own.map(({ check, description, elements }) => [`${check} ${placeOf(elements[0]!)}`, description]),
  );
  const listed = readFileSync(join(CONTRACTS, "slither.txt"), "utf8").match(/^[^#\s].*/gm) ?? ([] as string[]);
  const problems = [
    ...[...found].flatMap(([key, description]) => (listed.includes(key) ? [] : `not listed: ${key}\n${description}`)),
    ...listed.flatMap((key) => (found.has(key) ? [] : `listed, but not found: ${key}`)),
  ];
  console.log([...problems, `${found.size} findings, ${problems.length} problems`].join("\n"));
  process.exitCode = problems.length > 0 ? 1 : 0;
} finally {
  rmSync(folder, { recursive: true });
}
