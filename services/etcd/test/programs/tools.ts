// Builds and installs the programs of the suites, once, into `.campaign/etcd`. Needs Go, micromamba and Python.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export const ETCD_VERSION = "3.7.5";
const APISERVER_MODULE = "k8s.io/apiserver@v0.38.0";
const H2SPEC_MODULE = "github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible";
const KUBERNETES_VERSION = "1.34.3";
const PATRONI_VERSION = "4.1.6";
const APPLICATIONS = { seaweedfs: "4.18", traefik: "3.7.1", vault: "2.0.1" };

const HERE = import.meta.dirname;
export const TOOLS = join(HERE, "../../../../.campaign/etcd");

function run(cwd: string, program: string, ...args: readonly string[]): string {
  mkdirSync(cwd, { recursive: true });
  try {
    return execFileSync(program, args, { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    throw new Error(`${program} is missing; install it, and run the command again`);
  }
}

function installed(path: string, install: (target: string) => void): string {
  const target = join(TOOLS, path);
  if (!existsSync(target)) install(target);
  return target;
}

/**
 * Prepares the Go module from which etcd and the test programs are built, and returns its folder. etcd is built from source,
 * because Debian and conda-forge have only version 3.4.
 */
function goModule(): string {
  const folder = join(TOOLS, "go");
  for (const name of ["load", "robustness"]) cpSync(join(HERE, "go", name), join(folder, name), { recursive: true });
  const tests = `go.etcd.io/etcd/tests/v3 v${ETCD_VERSION}`;
  const list = join(folder, "go.sum");
  if (existsSync(list) && readFileSync(list, "utf8").includes(tests)) return folder;
  rmSync(join(folder, "go.mod"), { force: true });
  run(folder, "go", "mod", "init", "programs");
  run(
    folder,
    "go",
    "get",
    "-tool",
    ...["server", "etcdctl"].map((name) => `go.etcd.io/etcd/${name}/v3@v${ETCD_VERSION}`),
  );
  run(folder, "go", "get", tests.replace(" ", "@"));
  run(folder, "go", "mod", "tidy");
  return folder;
}

const build = (source: string) => (target: string) => void run(goModule(), "go", "build", "-o", target, source);

export const etcd = (): string => installed("bin/etcd", build("go.etcd.io/etcd/server/v3"));
export const etcdctl = (): string => installed("bin/etcdctl", build("go.etcd.io/etcd/etcdctl/v3"));
export const h2spec = (): string =>
  installed("bin/h2spec", () => run(TOOLS, "env", `GOBIN=${join(TOOLS, "bin")}`, "go", "install", H2SPEC_MODULE));

/** Builds one of this repository's Go test programs, and returns its path. Unlike etcd's programs, it is rebuilt on every call. */
function own(name: string): string {
  const target = join(TOOLS, "bin", name);
  build(`./${name}`)(target);
  return target;
}

export const load = (): string => own("load");
export const robustness = (): string => own("robustness");

/**
 * Installs an application with micromamba on first use, and returns the path of its program. Each application has its own folder,
 * because the packages may need different libraries.
 */
export const application = (name: keyof typeof APPLICATIONS, program: string = name): string =>
  installed(`${name}/bin/${program}`, () =>
    run(
      TOOLS,
      "micromamba",
      "create",
      "-qy",
      "-p",
      join(TOOLS, name),
      "-c",
      "conda-forge",
      `${name}=${APPLICATIONS[name]}`,
    ),
  );

export function kubernetes(program: "kube-apiserver" | "kube-controller-manager" | "kubectl"): string {
  const packages = ["server", "client"].map((part) => `kubernetes-${part}=${KUBERNETES_VERSION}`);
  const install = (): string =>
    run(TOOLS, "micromamba", "create", "-qy", "-p", join(TOOLS, "conda"), "-c", "conda-forge", ...packages);
  return installed(`conda/bin/${program}`, install);
}

/**
 * The Python interpreter for Patroni. If the test runs as root, it starts Patroni under an unprivileged account. That account may
 * lack the permission to execute the interpreter on the `PATH`, so Patroni uses the interpreter of the system.
 */
export const PATRONI_PYTHON = "/usr/bin/python3";

/** Installs Patroni on first use, and returns the folder to put on PYTHONPATH. */
export const patroni = (): string =>
  installed("patroni", (target) =>
    run(
      TOOLS,
      "python3",
      "-m",
      "pip",
      "--python",
      PATRONI_PYTHON,
      "install",
      "-q",
      "--target",
      target,
      `patroni[etcd3]==${PATRONI_VERSION}`,
      "psycopg2-binary",
    ),
  );

/**
 * Builds Kubernetes' storage tests so that they connect to a running cluster instead of starting an etcd. Returns the test
 * program, and the folder in which it must run.
 */
export function storageTests(): { readonly program: string; readonly folder: string } {
  const copy = join(TOOLS, "apiserver");
  const folder = join(copy, "pkg/storage/etcd3");
  const program = installed("bin/storage.test", (target) => {
    const { Dir: source } = JSON.parse(run(TOOLS, "go", "mod", "download", "-json", APISERVER_MODULE));
    rmSync(copy, { recursive: true, force: true });
    run(TOOLS, "cp", "-r", "--no-preserve=mode", source, copy);
    const starter = join(folder, "testserver/test_server.go");
    writeFileSync(starter, readFileSync(starter, "utf8").replace("func RunEtcd(", "func RunOwnEtcd("));
    cpSync(join(HERE, "go/running_cluster.go.txt"), join(folder, "testserver/running_cluster.go"));
    run(copy, "go", "get", `go.etcd.io/etcd/server/v3@v${ETCD_VERSION}`);
    run(copy, "go", "test", "-mod=mod", "-vet=off", "-c", "-o", target, "./pkg/storage/etcd3");
  });
  return { program, folder };
}
