// The access key for S3. It is read for each request, so that a changed file needs no restart.
import { readFile } from "node:fs/promises";
import { S3Error, type S3Options } from "./location.ts";

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export async function readS3Credentials({ credentials: path, env }: S3Options): Promise<S3Credentials> {
  const profile = env["AWS_PROFILE"] || "default";
  const values = path === undefined ? env : valuesOf(await readText(path), profile);
  // A value from a Kubernetes Secret often ends with a line break.
  const [accessKeyId, secretAccessKey, sessionToken] = ["ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN"].map(
    (name) => values[`AWS_${name}`]?.trim(),
  );
  if (accessKeyId && secretAccessKey && /^[!-~]+$/.test(accessKeyId + (sessionToken ?? "")))
    return { accessKeyId, secretAccessKey, ...(sessionToken ? { sessionToken } : {}) };
  throw new S3Error(
    "configuration",
    path === undefined
      ? "the access key for S3 is missing or invalid; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
      : `${path} has no valid access key; write aws_access_key_id and aws_secret_access_key below [${profile}]`,
  );
}

function readText(path: string): Promise<string> {
  return readFile(path, "utf8").catch(({ code }: NodeJS.ErrnoException) => {
    throw new S3Error("configuration", `${path} cannot be read (${code}); check the path of the credentials for S3`);
  });
}

/** Parses one profile of an AWS credentials file. Returns its values by their names in upper case. */
function valuesOf(text: string, profile: string): Readonly<Record<string, string>> {
  const values: Record<string, string> = {};
  let section = "default";
  for (const line of text.split("\n")) {
    section = /^\s*\[(.*)\]\s*$/.exec(line)?.[1] ?? section;
    const [, name, value] = /^\s*(aws_\w+)\s*=\s*(\S+)\s*$/i.exec(line) ?? [];
    if (section === profile && name !== undefined) values[name.toUpperCase()] = value!;
  }
  return values;
}
