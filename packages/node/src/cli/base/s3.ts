// Lets `quorate backup` and `quorate restore` take a URL of S3 instead of a file.
//
// The verbs work on a temporary file. So a backup is checked before its upload, and read only once for all members.
import { createReadStream, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, posix } from "node:path";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import {
  isS3Endpoint,
  isS3Region,
  isScheduledName,
  listBelow,
  parseS3Url,
  printS3Url,
  S3Error,
  type S3Location,
  type S3Object,
  S3Objects,
  s3Place,
  scheduledName,
  writeStream,
} from "@quorate/replica";
import { variableOf } from "../../config/settings.ts";
import { UsageError } from "./exit-code.ts";
import type { Context } from "./io.ts";

const HELP = `
S3:
  Instead of a file, name s3://BUCKET/KEY. With a slash at its end, backup chooses a name, verify takes the newest backup
  below that folder, and restore also replays its archive. AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY sign in. TMPDIR
  needs space for the file.`;
const SIGNALS = { SIGINT: 130, SIGTERM: 143 } as const;

/**
 * Adds support for S3 URLs to `quorate backup` and `quorate restore`, which then work on a temporary file. Returns a function
 * that removes that file; call it when the subcommand has ended.
 */
export function addS3(program: CommandUnknownOpts, context: Context): () => void {
  let temporary: TemporaryFolder | undefined;
  const temporaryFile = ({ key }: S3Location): string =>
    join((temporary = temporaryFolder(context)).path, posix.basename(key));
  for (const verb of program.commands.filter((each) => ["backup", "restore"].includes(each.name()))) {
    withS3Options(verb);
    verb.addHelpText("after", HELP);
    let upload: (() => Promise<void>) | undefined;
    verb.hook("preAction", async () => {
      const args = verb.processedArgs as (string | undefined)[];
      const at = verb.name() === "backup" && args[0] === "verify" && args[1] !== undefined ? 1 : 0;
      if (!args[at]!.startsWith("s3://")) return;
      const location = locationOf(args[at]!);
      const objects = connect(verb.opts(), context);
      // `restore` itself reads the files of an archive.
      if (verb.name() === "restore" && (isFolder(location) || verb.opts()["until"] !== undefined)) return;
      if (verb.name() === "backup" && at === 0) {
        const target = await freeLocation(objects, location);
        const path = (args[at] = temporaryFile(target));
        upload = async () => {
          await objects.write(target, createReadStream(path));
          context.stdout(`uploaded to ${printS3Url(target)}\n`);
        };
        return;
      }
      const object = await findBackup(objects, location);
      context.stderr(`downloading ${printS3Url(object)}\n`);
      const path = (args[at] = temporaryFile(object));
      await writeStream(path, objects.read(object));
    });
    verb.hook("postAction", () => upload?.());
  }
  return () => temporary?.remove();
}

export function withS3Options<Verb extends { option(flags: string, help: string): unknown }>(verb: Verb): Verb {
  verb.option("--s3-endpoint <url>", "S3 endpoint, if it is not AWS (AWS_ENDPOINT_URL)");
  verb.option("--s3-region <name>", "region of the bucket (AWS_REGION; default: us-east-1)");
  verb.option("--s3-credentials <file>", "access key, in the format of ~/.aws/credentials");
  return verb;
}

interface TemporaryFolder {
  readonly path: string;
  remove(): void;
}

/** Creates a folder in TMPDIR. A signal that ends the process removes the folder too. */
export function temporaryFolder({ host }: Context): TemporaryFolder {
  const path = makeFolder();
  const remove = (): void => {
    rmSync(path, { recursive: true, force: true });
    for (const removeListener of listeners) removeListener?.();
  };
  const listeners = (["SIGINT", "SIGTERM"] as const).map((signal) =>
    host?.on(signal, () => {
      remove();
      host.exit(SIGNALS[signal]);
    }),
  );
  return { path, remove };
}

function makeFolder(): string {
  try {
    return mkdtempSync(join(tmpdir(), "quorate-s3-"));
  } catch (error) {
    const why = `${(error as NodeJS.ErrnoException).code}`;
    throw new S3Error("configuration", `cannot write to ${tmpdir()} (${why}); name a folder with free space in TMPDIR`);
  }
}

export function locationOf(url: string): S3Location {
  const location = parseS3Url(url);
  if (location !== undefined) return location;
  throw new UsageError(`${JSON.stringify(url)} is invalid; write s3://BUCKET/KEY with letters, digits and . _ = @ -`);
}

/**
 * Creates the S3 client from the flags and the environment. It also reads the environment variables of a replica's `backup.s3`
 * settings, so that `quorate backup` and `quorate restore` need no flags inside the replica's container.
 */
export function connect(flags: Readonly<Record<string, unknown>>, { env }: Context): S3Objects {
  const value = (flag: string, setting: string, variable = ""): string | undefined =>
    (flags[flag] as string | undefined) || env[variableOf(`backup.s3.${setting}`)] || env[variable] || undefined;
  const endpoint = value("s3Endpoint", "endpoint", "AWS_ENDPOINT_URL");
  const region = value("s3Region", "region", "AWS_REGION");
  if (endpoint !== undefined && !isS3Endpoint(endpoint))
    throw new UsageError("--s3-endpoint takes an address such as https://s3.example:8333, without a path");
  if (region !== undefined && !isS3Region(region)) throw new UsageError("--s3-region takes a name such as eu-west-1");
  return new S3Objects({ endpoint, region, credentials: value("s3Credentials", "credentials"), env });
}

export const isFolder = ({ key }: S3Location): boolean => key === "" || key.endsWith("/");

async function freeLocation(objects: S3Objects, location: S3Location): Promise<S3Location> {
  const target = isFolder(location) ? { ...location, key: location.key + scheduledName() } : location;
  if ((await objects.list(target)).some(({ key }) => key === target.key))
    throw new UsageError(`${printS3Url(target)} exists; name another file`);
  return target;
}

/** Lists the objects below a folder, except the files of archives. */
async function filesBelow(objects: S3Objects, folder: S3Location): Promise<readonly S3Object[]> {
  const listed = await listBelow(s3Place(folder, objects));
  if (listed === undefined) throw new UsageError(`${printS3Url(folder)} has too many folders; name one with fewer`);
  const keyOf = (url: string): string => url.slice(printS3Url({ ...folder, key: "" }).length);
  return listed.flatMap(({ entries, place }) =>
    entries.flatMap(({ bytes, name }) =>
      bytes === undefined ? [] : { ...folder, key: keyOf(place.locate(name)), bytes },
    ),
  );
}

export async function findBackup(objects: S3Objects, location: S3Location): Promise<S3Object> {
  const name = ({ key }: S3Location): string => posix.basename(key);
  const found = (await (isFolder(location) ? filesBelow(objects, location) : objects.list(location)))
    .filter((object) => (isFolder(location) ? isScheduledName(name(object)) : object.key === location.key))
    .sort((left, right) => name(right).localeCompare(name(left)));
  if (found.length === 0) {
    const todo = isFolder(location) ? "name the file" : "check the name; a folder name ends with a slash";
    throw new S3Error("not-found", `${printS3Url(location)} has no backup; ${todo}`);
  }
  // The newest backup may be that of an empty cluster that has replaced the lost one.
  const clusterOf = ({ key }: S3Location) => /^(.*\/)?[0-9a-f]{32}\//.exec(key)?.[0] ?? posix.dirname(key);
  const newest = [...new Map(found.toReversed().map((object) => [clusterOf(object), object])).values()];
  if (newest.length === 1) return newest[0]!;
  const choices = newest.map((object) => `\n  ${printS3Url(object)}`).join("");
  throw new UsageError(
    `${printS3Url(location)} may have backups of several clusters; name one of the newest:${choices}`,
  );
}
