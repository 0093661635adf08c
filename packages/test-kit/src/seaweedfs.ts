// Runs one SeaweedFS process with an S3 port. The process is stopped when the test ends.
import { type ChildProcess, spawnSync } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sendToS3 } from "@quorate/replica/internals";
import { atEnd, freePorts, startProcess, temporaryDirectory, waitUntil } from "./index.ts";

const TOOLS = join(import.meta.dirname, "../../../.campaign/seaweedfs");
const SERVERS = ["master", "volume", "filer", "s3"];
const READY_MS = 240_000;

export const S3_KEY = { AWS_ACCESS_KEY_ID: "quorate", AWS_SECRET_ACCESS_KEY: "a/secret+key" } as const;

export const INSTALL_SEAWEEDFS: readonly string[] = [
  "micromamba",
  "create",
  "-y",
  "-q",
  "-p",
  TOOLS,
  "-c",
  "conda-forge",
  "seaweedfs",
];

/**
 * Returns the path of the `weed` program that `INSTALL_SEAWEEDFS` has installed, or its name if it is on the PATH. Returns
 * undefined if it is missing.
 */
export function findSeaweedfs(): string | undefined {
  const installed = join(TOOLS, "bin/weed");
  if (existsSync(installed)) return installed;
  return spawnSync("weed", ["version"]).status === 0 ? "weed" : undefined;
}

/** Returns the `weed` program as `findSeaweedfs` does, but first tries to install SeaweedFS if it is missing. */
export function installSeaweedfs(): string | undefined {
  if (findSeaweedfs() === undefined) spawnSync(INSTALL_SEAWEEDFS[0]!, INSTALL_SEAWEEDFS.slice(1));
  const weed = findSeaweedfs();
  if (weed === undefined) console.warn("SeaweedFS is not installed: its tests are skipped");
  return weed;
}

export interface SeaweedfsOptions {
  readonly bucket: string;
  /**
   * The text of SeaweedFS's `filer.toml`, which selects where it stores the metadata of its files. By default, it uses local
   * files.
   */
  readonly filer?: string;
  readonly flags?: readonly string[];
  /** Called with the process of the server. */
  readonly onProcess?: (child: ChildProcess) => void;
}

/** Starts SeaweedFS, waits until the bucket accepts objects, and returns the URL of the S3 endpoint. */
export async function startSeaweedfs(weed: string, settings: SeaweedfsOptions): Promise<string> {
  const { bucket, filer, flags = [], onProcess } = settings;
  const dir = temporaryDirectory("seaweedfs");
  const credentials = [{ accessKey: S3_KEY.AWS_ACCESS_KEY_ID, secretKey: S3_KEY.AWS_SECRET_ACCESS_KEY }];
  const identities = [{ name: "quorate", credentials, actions: ["Admin", "Read", "Write", "List"] }];
  writeFileSync(join(dir, "s3.json"), JSON.stringify({ identities }));
  if (filer !== undefined) writeFileSync(join(dir, "filer.toml"), filer);
  const ports = await freePorts(2 * SERVERS.length);
  const grpcPorts = ports.slice(SERVERS.length);
  // No flag changes the path of these sockets, and a killed server does not remove them.
  atEnd(() => {
    for (const [at, name] of SERVERS.entries())
      rmSync(`/tmp/seaweedfs-${name}-grpc-${grpcPorts[at]}.sock`, { force: true });
  });
  const log = openSync(join(dir, "log"), "a");
  const child = startProcess(
    [
      ...[weed, "server", `-dir=${dir}`, "-master.telemetry=false", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"],
      ...[
        "-s3",
        "-s3.config=s3.json",
        "-s3.port.iceberg=0",
        "-filer.localSocket=filer.sock",
        "-s3.localSocket=s3.sock",
      ],
      ...["-master.volumeSizeLimitMB=256", "-volume.max=100", "-volume.minFreeSpace=0"],
      ...SERVERS.flatMap((name, at) => [`-${name}.port=${ports[at]}`, `-${name}.port.grpc=${grpcPorts[at]}`]),
      ...flags,
    ],
    { cwd: dir, env: { PATH: process.env["PATH"], TMPDIR: dir }, stdio: ["ignore", log, log] },
  );
  closeSync(log);
  onProcess?.(child);
  const options = { endpoint: `http://127.0.0.1:${ports[SERVERS.indexOf("s3")]}`, env: S3_KEY };
  const accepts = (key: string, body = Buffer.alloc(0)) => {
    if (child.exitCode !== null)
      throw new Error(
        `SeaweedFS has ended; the end of its log:\n${readFileSync(join(dir, "log"), "utf8").slice(-2000)}`,
      );
    return sendToS3({ method: "PUT", bucket, key, body }, options).then(
      () => true,
      () => false,
    );
  };
  await waitUntil(() => accepts(""), "the bucket", READY_MS);
  // After it has created its first volume, a new master assigns no further storage for about 15 s. The second probe waits until
  // that pause is over.
  for (const what of ["a volume", "the master"])
    await waitUntil(() => accepts("probe", Buffer.alloc(2 ** 20)), what, READY_MS);
  return options.endpoint;
}
