// Reads the encryption keys from a file, a variable or a command. No error contains a key or the output of the command.
import { exec } from "node:child_process";
import { readFile, stat } from "node:fs/promises";
import { promisify } from "node:util";
import { deviceError, type EncryptionKeys, isErrorOfPath, parseEncryptionKeys, StorageError } from "@quorate/replica";

export const KEY_SOURCES = ["file", "variable", "command"] as const;

export interface KeySource {
  readonly kind: (typeof KEY_SOURCES)[number];
  /**
   * The source of the encryption keys. Depending on `kind`, it is the path of a file, the name of an environment variable, or a
   * shell command.
   */
  readonly value: string;
}

type Variables = Readonly<Record<string, string | undefined>>;

const COMMAND_SECONDS = 30;
const TEXT_BYTES_MAX = 64 * 1024;
const STDERR_LENGTH_MAX = 300;

export function keySources(given: (kind: KeySource["kind"]) => string | undefined): readonly KeySource[] {
  return KEY_SOURCES.flatMap((kind) => (given(kind) ? { kind, value: given(kind)! } : []));
}

/**
 * Reads the encryption keys from their source. Throws a `StorageError` with the code `configuration` if they are missing or
 * invalid.
 */
export async function readEncryptionKeys({ kind, value }: KeySource, env: Variables): Promise<EncryptionKeys> {
  if (kind === "file") return parseEncryptionKeys(await readKeyFile(value), value);
  if (kind === "command") return parseEncryptionKeys(await runKeyCommand(value, env), "the output of the command");
  // Commas also separate keys, because some programs cannot put a line break into a variable.
  return parseEncryptionKeys((env[value] ?? "").replaceAll(",", "\n"), `the variable ${value}`);
}

async function readKeyFile(path: string): Promise<string> {
  const unreadable = (cause: unknown): never => {
    if (!isErrorOfPath(cause)) throw deviceError(`read ${path}`, cause, "try again");
    throw new StorageError("configuration", `cannot read the encryption key (${String(cause)}); check the path`, cause);
  };
  const { mode, size } = await stat(path).catch(unreadable);
  if (size > TEXT_BYTES_MAX) throw new StorageError("configuration", `${path} is too large for keys; check the path`);
  if (process.platform !== "win32" && (mode & 0o007) !== 0)
    throw new StorageError("configuration", `all users of this machine have access to ${path}; run chmod 600`);
  return await readFile(path, "utf8").catch(unreadable);
}

async function runKeyCommand(command: string, env: Variables): Promise<string> {
  const limits = { timeout: COMMAND_SECONDS * 1000, maxBuffer: TEXT_BYTES_MAX, killSignal: "SIGKILL" } as const;
  const running = promisify(exec)(command, { ...limits, env });
  running.child.stdin?.end();
  try {
    return (await running).stdout;
  } catch (error) {
    const { code, killed, stderr = "" } = error as { code?: unknown; killed?: boolean; stderr?: string };
    const how = killed ? `has not ended within ${COMMAND_SECONDS} s` : `has failed with ${String(code)}`;
    const said = stderr.trim() === "" ? "" : ` (${stderr.trim().slice(0, STDERR_LENGTH_MAX)})`;
    throw new StorageError("configuration", `the command for the encryption key ${how}${said}; run it by hand`);
  }
}
