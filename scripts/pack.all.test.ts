// Tests the published packages as a user gets them: builds the tarballs, installs them in an empty folder, and there runs the
// command, the examples and the programs of the documentation. It also compares their types with the lists of stable declarations.
//
// The installation needs the npm registry or npm's cache. Without them, the tests that need it are skipped.
import { execFile } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { freeOffset, freePorts, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { beforeAll, describe, expect, it, type TestContext } from "vitest";
import { guidePrograms, withPorts, writeGuideFiles } from "../packages/node/test/embedding/guide.ts";
import { type BuiltPackage, buildPackages } from "./build/build.ts";
import { STABLE_PACKAGES, stableApiOf } from "./build/stable-api.ts";
import { checkAuction, checkJobRunner, checkPresence } from "./testing/check-examples.ts";
import { env, throwOutput, throwWithSignal } from "./testing/package-tools.ts";

const root = join(import.meta.dirname, "..");
const run = promisify(execFile);
const HOOK_MS = 900_000;
/**
 * The Node.js binaries that run the programs of the guide. CI adds the oldest supported version, because this installation can have
 * newer dependencies than the lock file, and no other test runs those.
 */
const NODES = new Set([process.execPath, process.env["TEST_OTHER_NODE"] ?? process.execPath]);

const versionIn = (project: string, name: string): string =>
  JSON.parse(readFileSync(join(project, "node_modules", name, "package.json"), "utf8")).version;

describe("the published packages", () => {
  let packages: readonly BuiltPackage[];
  /**
   * The folder of a temporary project in which the test installs the published packages, as a user would. `program` is its
   * subfolder with the programs that use them.
   */
  let home: string;
  let program: string;
  let registryError: string | undefined;

  const options = () => ({ cwd: home, env, timeout: 240_000 });

  beforeAll(async () => {
    packages = await buildPackages(temporaryDirectory("packages"));
    home = temporaryDirectory("project");
    program = join(home, "program");
    mkdirSync(program);
    writeFileSync(join(home, "package.json"), '{ "private": true, "type": "module" }\n');
    const version = versionIn(root, "@types/node");
    const flags = ["--no-audit", "--no-fund", "--prefer-offline", "--fetch-retries=1", "--fetch-retry-mintimeout=1000"];
    const tarballs = packages.map(({ tarball }) => tarball);
    await run("npm", ["install", ...flags, ...tarballs, `@types/node@${version}`], options()).catch((error) => {
      const { stderr } = error as { readonly stderr: string };
      if (!/ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ECONNRESET|ENETUNREACH|EHOSTUNREACH|ETIMEDOUT/.test(stderr)) throw error;
      registryError = "the npm registry is unreachable, so the installation is not tested";
      console.warn(registryError);
    });
  }, HOOK_MS);

  function needsInstallation(context: TestContext): void {
    if (registryError !== undefined) context.skip(registryError);
  }

  it("contain the built files, and neither sources nor tests", () => {
    for (const { folder, name } of packages) {
      const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
      const names = files.map((entry) => entry.name);
      expect(names.filter((file) => /\.tsx?$/.test(file) && !file.endsWith(".d.ts"))).toEqual([]);
      expect(names.filter((file) => file.includes(".test."))).toEqual([]);
      const manifest = readFileSync(join(folder, "package.json"), "utf8");
      expect(manifest).not.toMatch(/source|devDependencies|private/);
      expect(JSON.parse(manifest)).toMatchObject({ name, files: expect.arrayContaining(["dist"]) });
    }
  });

  it("install the quorate command", async (context) => {
    needsInstallation(context);
    const { stdout } = await run("npx", ["--no-install", "quorate", "--version"], options());
    expect(stdout.trim()).toBe(JSON.parse(readFileSync(join(root, "packages/node/package.json"), "utf8")).version);
  });

  it("pin each native addon, and each library that decides replicated results, to the tested version", () => {
    const dependenciesOf = ({ folder }: BuiltPackage): [string, unknown][] => {
      const { dependencies, optionalDependencies } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
      return Object.entries({ ...dependencies, ...optionalDependencies });
    };
    const replicated = packages.filter(({ name }) => /^@quorate\/(machine|evm|instrument)$/.test(name));
    const decidesResults = new Set(replicated.flatMap(dependenciesOf).map(([name]) => name));
    const isAddon = (name: string): boolean =>
      ["binding.gyp", "prebuilds"].some((entry) => existsSync(join(root, "node_modules", name, entry)));
    const pinned = packages.flatMap(dependenciesOf).filter(([name]) => isAddon(name) || decidesResults.has(name));
    expect(pinned.map(([name]) => name)).toEqual(
      expect.arrayContaining(["lmdb", "secp256k1", "sodium-native", "@noble/curves", "sorted-btree"]),
    );
    expect(pinned).toEqual(pinned.map(([name]) => [name, versionIn(root, name)]));
  });

  it("have a bundled command that declares its imports, and has one copy of the counters", () => {
    const { folder } = packages.find(({ name }) => name === "quorate")!;
    const { dependencies } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
    const texts = (ending: string): string[] =>
      readdirSync(join(folder, "dist/command"))
        .filter((name) => name.endsWith(ending))
        .map((name) => readFileSync(join(folder, "dist/command", name), "utf8"));
    const imported = texts(".mjs").flatMap(
      (code) => code.match(/(?<=^(?:import .*|\}) from ")(?!node:|\.)(@[^/]+\/)?[^/"]+/gm) ?? [],
    );
    expect(imported).toContain("lmdb");
    // Only a program that loads its own module needs the frozen realm.
    expect(dependencies).not.toHaveProperty("ses");
    expect(imported.filter((name) => name.startsWith("@quorate/") || !(name in dependencies))).toEqual([]);
    const sources: string[] = texts(".map").flatMap((map) => JSON.parse(map).sources);
    expect(sources.filter((path) => path.endsWith("counters/src/prices.ts"))).toHaveLength(1);
    expect(sources.filter((path) => !existsSync(join(root, "packages/node/dist/command", path)))).toEqual([]);
  });

  it("name the source files in a stack trace of the command", async (context) => {
    needsInstallation(context);
    const defect = "data:text/javascript,process.stdout.write = () => { throw new Error('defect') }";
    const args = ["--import", defect, join(home, "node_modules/.bin/quorate"), "plan", "--members", "3"];
    await expect(run(process.execPath, args, options())).rejects.toThrow(/internal error.*src\/cli\/plan\.ts:\d+/s);
  });

  it("stop a command at the same count in the bundled command and in an embedded replica", async (context) => {
    needsInstallation(context);
    const quorate = join(home, "node_modules/.bin/quorate");
    const dir = temporaryDirectory("mixed");
    const [a, b, http] = await freePorts(3);
    const members = `a=127.0.0.1:${a},b=127.0.0.1:${b}`;
    // The smallest heap gives the lowest limit, which the loop reaches quickly.
    await run(quorate, ["init", "--members", members, "--heap-mib", "512", "--dir", dir], options());
    cpSync(join(root, "scripts/testing/embedded-member.ts"), join(program, "member.ts"));
    await compile("tsconfig.member.json", { outDir: "out", types: ["node"], noCheck: true }, ["member.ts"]);
    const listen = ["--http-listen", `127.0.0.1:${http}`, "--redis-listen", "127.0.0.1:0"];
    startProcess([quorate, "start", "--config", join(dir, "a/quorate.yaml"), ...listen], { env });
    const member = [process.execPath, join(program, "out/member.js"), join(dir, "b"), String(a), String(b)];
    const embedded = startProcess(member, { env, stdio: ["ignore", "pipe", "inherit"] });
    const [line] = await Promise.race([once(embedded.stdout!, "data"), once(embedded, "exit")]);
    const { longest, refusal } = JSON.parse(String(line));
    expect(refusal).toContain("allocates more than");
    const { stdout } = await run(quorate, ["call", "--url", `http://127.0.0.1:${http}`, "GET", "longest"], options());
    expect(stdout).toBe(`"${longest}"\n`);
  });

  it("have the compiled contracts, and need no compiler", (context) => {
    needsInstallation(context);
    expect(existsSync(join(home, "node_modules/@quorate/ledger/artifacts/Governance.json"))).toBe(true);
  });

  it.for([[], ["--in-process"]])("run a local cluster with the flags %j, and stop it", async (flags, context) => {
    needsInstallation(context);
    const offset = String(await freeOffset(3));
    const args = ["local", "--replicas", "3", "--json", "--port-offset", offset, ...flags];
    const local = startProcess([join(home, "node_modules/.bin/quorate"), ...args], {
      cwd: home,
      env,
      stdio: ["ignore", "pipe", "pipe"],
    });
    let log = "";
    local.stderr!.on("data", (bytes) => (log += bytes));
    const exit = once(local, "exit");
    const [line] = await Promise.race([once(local.stdout!, "data"), exit.then(() => [""])]);
    expect(String(line), log).toMatch(/^\{/);
    const { members } = JSON.parse(String(line)) as { members: { pid?: number; http: string }[] };
    const call = async (index: number, ...words: string[]): Promise<unknown> => {
      const request = {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ words }),
      };
      const response = await fetch(`http://${members[index]!.http}/v1/commands`, request);
      return ((await response.json()) as { reply?: unknown }).reply;
    };
    // On a slow machine, the cluster is shown before all replicas serve.
    const replies = async (index: number, words: string[], reply: string): Promise<void> =>
      await waitUntil(
        async () => (await call(index, ...words).catch(() => undefined)) === reply,
        () => `a reply; ${log}`,
      );
    await replies(0, ["SET", "a", "1"], "OK");
    await replies(2, ["GET", "a"], "1");
    const page = await (await fetch(`http://${members[1]!.http}/`)).text();
    const [script] = /console\/main-[\w-]+\.js/.exec(page) ?? [];
    expect((await fetch(`http://${members[1]!.http}/${script}`)).status, page).toBe(200);
    local.kill("SIGTERM");
    expect((await exit)[0], log).toBe(0);
    for (const { pid } of members) if (pid !== undefined) expect(() => process.kill(pid, 0)).toThrow("ESRCH");
  });

  it.for(STABLE_PACKAGES)("have exactly the stable declarations of $list, each with a doc comment", (each, context) => {
    needsInstallation(context);
    const { names, text, undocumented } = stableApiOf(home, each);
    expect(text, "if the change is intended, run npm run api").toBe(readFileSync(join(root, each.list), "utf8"));
    expect(undocumented).toEqual([]);
    // A type of the kernel in a stable signature would add hundreds.
    if (each.name === "quorate") expect(names.length).toBeLessThanOrEqual(200);
  });

  // It starts a cluster for each program, on two releases of Node.js, which takes up to five minutes on a busy machine.
  it("compile and run the examples and each program of docs/embedding.md", { timeout: 900_000 }, async (context) => {
    needsInstallation(context);
    for (const name of ["job-runner", "auction", "presence"])
      cpSync(join(root, "examples", name), join(program, name), {
        recursive: true,
        filter: (path) => !path.endsWith(".json"),
      });
    const programs = guidePrograms();
    writeGuideFiles(program);
    const ports = await freePorts(3);
    for (const [at, { code }] of programs.entries())
      writeFileSync(join(program, `block-${at}.ts`), withPorts(code, ports));
    await compile("tsconfig.json", { outDir: "out", types: ["node"] });
    // The condition of the workspace must not select files that the packages lack.
    await compile("tsconfig.conditions.json", { noEmit: true, types: ["node"], customConditions: ["@quorate/source"] });
    // One program has a loop that would never end if the module and the replica had different copies of the counters.
    expect(readFileSync(join(program, "spin.ts"), "utf8")).toContain("for (;;);");
    for (const node of NODES) {
      const start = async (file: string, ...flags: string[]): Promise<string> =>
        (await run(node, [...flags, join(program, "out", file)], options()).catch(throwWithSignal)).stdout;
      for (const [at, { output, title }] of programs.entries())
        expect((await start(`block-${at}.js`, "--conditions=@quorate/source")).trim().split("\n"), title).toEqual(
          output,
        );
      checkJobRunner(await start("job-runner/main.js"));
      checkAuction(await start("auction/main.js"));
      checkPresence(await start("presence/main.js"));
    }
  });

  it("bundle and run the auction, and the programs of docs/embedding.md that load a module", async (context) => {
    needsInstallation(context);
    const folder = join(home, "bundled");
    cpSync(join(root, "examples/auction"), folder, { recursive: true, filter: (path) => !path.endsWith(".json") });
    writeGuideFiles(folder);
    const script = `
      import { countModules } from "@quorate/instrument";
      import { build } from "esbuild";
      const plugins = [countModules(/(auction|spin|tickets)\\.ts$/)];
      const options = { bundle: true, platform: "node", format: "esm", external: ["quorate", "@quorate/*"], plugins };
      await build({ ...options, entryPoints: ["bundled/entry.ts"], outfile: "bundle.js" });`;
    const loading = /const (\{ \w+ \}) = await importCounted<typeof import\((".*?")\)>.*/;
    const outputOf = async (code: string): Promise<string> => {
      expect(code).toMatch(loading);
      writeFileSync(join(folder, "entry.ts"), code.replace(loading, "import $1 from $2;"));
      await run(process.execPath, ["--input-type=module", "-e", script], options());
      expect(readFileSync(join(home, "bundle.js"), "utf8")).toContain('from "@quorate/instrument/realm"');
      return (await run(process.execPath, ["bundle.js"], options()).catch(throwWithSignal)).stdout;
    };
    checkAuction(await outputOf(readFileSync(join(folder, "main.ts"), "utf8")));
    const programs = guidePrograms().filter(({ code }) => code.includes("importCounted"));
    expect(programs).toHaveLength(2);
    for (const { code, output, title } of programs)
      expect((await outputOf(code)).trim().split("\n"), title).toEqual(output);
  });

  it("compile without the types of Node.js, and the client with those of browsers", async (context) => {
    needsInstallation(context);
    const pure = ["core", "engine", "machine", "machine/conformance", "sim", "sim/world"];
    const lines = pure.map((name, at) => `export * as package${at} from "@quorate/${name}";\n`);
    writeFileSync(join(program, "pure.ts"), lines.join(""));
    writeFileSync(
      join(program, "page.ts"),
      'export * from "@quorate/client";\nexport * as api from "@quorate/client/api";\n',
    );
    await compile("tsconfig.pure.json", { noEmit: true, types: [], lib: ["es2023"] }, ["pure.ts"]);
    await compile("tsconfig.page.json", { noEmit: true, types: [], lib: ["es2023", "dom", "dom.iterable"] }, [
      "page.ts",
    ]);
  });

  async function compile(name: string, extra: object, files?: readonly string[]): Promise<void> {
    const compilerOptions = {
      ...{ module: "nodenext", target: "es2023", rootDir: ".", rewriteRelativeImportExtensions: true },
      ...{ strict: true, exactOptionalPropertyTypes: true, noUncheckedIndexedAccess: true, skipLibCheck: false },
      ...extra,
    };
    const selection = files === undefined ? { include: ["*.ts", "*/*.ts"], exclude: ["out"] } : { files };
    writeFileSync(join(program, name), JSON.stringify({ compilerOptions, ...selection }));
    const tsc = join(root, "scripts/node_modules/typescript/bin/tsc");
    await run(process.execPath, [tsc, "-p", join(program, name)], options()).catch(throwOutput);
  }
});
