// Builds what a server needs (docs/decisions/0059). All third-party code has the versions of the lock file.
//
// The files of the command are its bundle, the console, the compiled contracts and the native addons. The image copies them. The
// executable is Node.js with those files inside, and the archive has the executable, the units and the licences.
import {
  cpSync,
  globSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { copyCommand, NODE_FLAGS } from "./bundle.ts";
import { fetchPackage, folderOf, type Lock, licencesOf, readLock, withDependencies } from "./locked-packages.ts";
import NODE from "./node-release.json" with { type: "json" };
import { run } from "./run.ts";

const ROOT = join(import.meta.dirname, "../..");

/** The architectures, each with its name in the platforms of an image. */
export const ARCHITECTURES = { x64: "amd64", arm64: "arm64" } as const;
export type Architecture = keyof typeof ARCHITECTURES;

/** The architecture of this machine, if it can build executables. */
export const HOST: Architecture | undefined =
  process.platform === "linux" && process.arch in ARCHITECTURES ? (process.arch as Architecture) : undefined;

/** The packages that the bundle leaves out, because they have native code. */
const ADDONS = ["lmdb", "secp256k1", "sodium-native"];
const DEPLOYMENT = ["deploy/systemd", "deploy/proxies", "monitoring"];
const LICENCES = "THIRD-PARTY-LICENSES";

/** The first code that the executable runs. A replica starts it with `--eval`, as it would start Node.js, to try a damaged state. */
const MAIN = `
// While a virtual file system is mounted, the asynchronous fs.writev of Node.js 26.15 throws for every file. Streams work without it.
require("node:fs").WriteStream.prototype._writev = null;
if (process.argv[2] === "--eval") {
  const [, , program] = process.argv.splice(1, 3);
  new Function("require", program)(require);
} else import("./dist/command/bin.mjs");
`;

/**
 * Writes the archives to `destination`/server, and the files for the image to `destination`/image. Returns the paths of the
 * archives. Call it only on a machine with a `HOST`.
 */
export async function buildArchives(
  destination: string,
  architectures: readonly Architecture[],
): Promise<readonly string[]> {
  const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  run(process.execPath, [join(ROOT, "services/ledger/contracts/compile.ts")]);
  using bundle = await copyCommand(ROOT);
  using temporary = mkdtempDisposableSync(join(tmpdir(), "quorate-build-"));
  const scratch = temporary.path;
  for (const each of new Set([HOST!, ...architectures]))
    fetchPackage(`node-linux-${each}`, { version: NODE.version, integrity: NODE.integrity[each] }, join(scratch, each));
  mkdirSync(join(destination, "server"), { recursive: true });
  return architectures.map((architecture) => {
    const files = join(destination, "image", ARCHITECTURES[architecture]);
    writeFiles(files, dirname(bundle.entry), architecture);
    const name = `quorate-${version}-linux-${architecture}`;
    const folder = join(scratch, name);
    for (const path of DEPLOYMENT)
      copy(join(ROOT, path), join(folder, basename(path)), (file) => !file.includes(".test."));
    for (const file of ["LICENSE", LICENCES]) cpSync(join(files, file), join(folder, file));
    cpSync(join(scratch, architecture, "LICENSE"), join(folder, "NODE-LICENSE"));
    writeExecutable(join(folder, "quorate"), files, scratch, architecture);
    const archive = join(destination, "server", `${name}.tar.gz`);
    run("tar", ["-czf", archive, "--owner=0", "--group=0", "--mode=go=rX", "-C", scratch, name]);
    return archive;
  });
}

const filesIn = (folder: string): readonly string[] =>
  globSync("**", { cwd: folder })
    .filter((file) => statSync(join(folder, file)).isFile())
    .sort();

function copy(from: string, to: string, isWanted: (file: string) => boolean = () => true): void {
  for (const file of filesIn(from).filter(isWanted)) cpSync(join(from, file), join(to, file));
}

/** Writes the files of the command, in the places in which the package `quorate` has them. */
function writeFiles(folder: string, bundle: string, architecture: Architecture): void {
  const lock = readLock(ROOT);
  const platform = `linux-${architecture}`;
  rmSync(folder, { recursive: true, force: true });
  copy(bundle, join(folder, "dist/command"));
  cpSync(join(ROOT, "packages/node/package.json"), join(folder, "package.json"));
  copy(join(ROOT, "packages/node/console"), join(folder, "console"));
  const ledger = join(folder, "node_modules/@quorate/ledger");
  cpSync(join(ROOT, "services/ledger/package.json"), join(ledger, "package.json"));
  copy(join(ROOT, "services/ledger/artifacts"), join(ledger, "artifacts"));
  const isNeeded = (file: string): boolean =>
    /\.([cm]?js|json|node)$/.test(file) &&
    !/^(node_modules|build|deps|src)\/|musl|\.abi\d/.test(file) &&
    (!file.startsWith("prebuilds/") || file.startsWith(`prebuilds/${platform}/`));
  const addons = ADDONS.map((name) => folderOf(lock, name));
  for (const path of withDependencies(lock, addons)) copy(join(ROOT, path), join(folder, path), isNeeded);
  const binary = `@lmdb/lmdb-${platform}`;
  const installed = join(folder, "node_modules", binary);
  fetchPackage(binary, lock[folderOf(lock, binary)]!, installed);
  for (const file of filesIn(installed)) if (!isNeeded(file)) rmSync(join(installed, file));
  cpSync(join(ROOT, "LICENSE"), join(folder, "LICENSE"));
  const contracts = join(ROOT, "services/ledger/contracts");
  const licences = [
    licencesOf(ROOT, lock, containedPackages(lock, addons)),
    licencesOf(contracts, readLock(contracts), ["node_modules/@openzeppelin/contracts"]),
  ];
  writeFileSync(join(folder, LICENCES), licences.join("\n"));
}

/** Returns the folders of the third-party packages in the command and in the console. */
function containedPackages(lock: Lock, addons: readonly string[]): readonly string[] {
  const page = "packages/console";
  const ofConsole = Object.keys(lock[page]!.devDependencies ?? {}).map((name) => folderOf(lock, name, page));
  return withDependencies(lock, ["packages/node", ...ofConsole, ...addons]).filter((path) =>
    path.includes("node_modules/"),
  );
}

/** `scratch` has the release of Node.js for each architecture. That of this machine does the work. */
function writeExecutable(output: string, files: string, scratch: string, architecture: Architecture): void {
  const nodeFor = (each: Architecture): string => join(scratch, each, "bin/node");
  const config = {
    main: "main.cjs",
    output,
    executable: nodeFor(architecture),
    assets: Object.fromEntries(filesIn(files).map((file) => [file, join(files, file)])),
    useVfs: true,
    disableExperimentalSEAWarning: true,
    // The virtual file system would print a warning into the output of each command.
    execArgv: [...NODE_FLAGS, "--disable-warning=ExperimentalWarning"],
  };
  writeFileSync(join(scratch, config.main), MAIN);
  writeFileSync(join(scratch, "executable.json"), JSON.stringify(config));
  run(nodeFor(HOST!), ["--build-sea", "executable.json"], scratch);
}
