// Reads the configuration of a replica. Flags override environment variables, and variables override the file, setting by
// setting. All problems are reported together, and unknown keys and variables are refused.
import { readFile } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { type Durability, deviceError, isErrorOfPath, parseS3Url } from "@quorate/replica";
import type { Address, Setting } from "@quorate/server";
import { isMap, isNode, LineCounter, parseDocument } from "yaml";
import type { z } from "zod";
import { SERVERS } from "../services/services.ts";
import { checkConfig } from "./check-config.ts";
import { keySources } from "./encryption-keys.ts";
import { joinConfigOf, type ParsedJoin } from "./join-config.ts";
import { nearest } from "./nearest.ts";
import { type ConfigProblem, ConfigProblems } from "./problem.ts";
import type { LogLevel, ReplicaConfig, ServerConfig, TlsFiles } from "./replica-config.ts";
import { CONFIG_SCHEMA, flagOf, keysAt, SETTINGS, variableOf } from "./settings.ts";

export interface ConfigSources {
  /** The path of the configuration file. Default: the file that QUORATE_CONFIG names, or none. */
  readonly file?: string | undefined;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The values of the command-line flags as text, by setting key. A switch has the value "true". */
  readonly flags: ReadonlyMap<string, string>;
  /** The working directory, against which relative paths in variables and flags are resolved. */
  readonly directory: string;
}

export interface EffectiveSetting {
  readonly key: string;
  /** The setting's value in the form that a file would have. Undefined if there is neither a value nor a default. */
  readonly value: unknown;
  /** The source of the value, such as `quorate.yaml:7`, `QUORATE_DATA`, `--data` or `default`. */
  readonly origin: string;
}

export interface LoadedConfig {
  readonly config: ReplicaConfig;
  /** The absolute path of the configuration file, if there is one. */
  readonly file: string | undefined;
  readonly settings: readonly EffectiveSetting[];
  /** The absolute paths of the settings that name a file or a folder, by key. */
  readonly paths: ReadonlyMap<string, string | undefined>;
  /** The environment variables. They are kept because the source of the encryption keys may need them. */
  readonly env: ConfigSources["env"];
}

interface SourcedValue {
  readonly value: unknown;
  readonly origin: string;
  /** The directory against which a relative path in the value is resolved. */
  readonly base: string;
}

const CONFIG_VARIABLE = "QUORATE_CONFIG";
/** Variables of the `quorate` command that are not settings. */
const OTHER_VARIABLES: readonly string[] = [
  CONFIG_VARIABLE,
  "QUORATE_URL",
  "QUORATE_TOKEN",
  "QUORATE_USER_KEY",
  "QUORATE_GENESIS_HASH",
  "QUORATE_USER",
  "QUORATE_CACERT",
  "QUORATE_CERT",
  "QUORATE_CERT_KEY",
  "QUORATE_ACCOUNT_KEY",
];
/**
 * Matches the names of the environment variables that Kubernetes sets in every container for a Kubernetes service. If that
 * service is called quorate or quorate-something, the names begin with QUORATE_, although they are not settings.
 */
const SERVICE_LINK = /_(SERVICE_HOST|SERVICE_PORT(_\w{1,63})?|PORT|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$/;

/** Reads the configuration of a replica from its file, the environment and the flags. Throws `ConfigProblems` if it is invalid. */
export async function loadConfig(sources: ConfigSources): Promise<LoadedConfig> {
  const { env, flags, directory } = sources;
  const file = sources.file ?? (env[CONFIG_VARIABLE] || undefined);
  const layer = file === undefined ? undefined : parseFile(await readText(resolve(directory, file), file), file);
  const base = file === undefined ? directory : dirname(resolve(directory, file));
  const problems: ConfigProblem[] = [...(layer?.problems ?? []), ...unknownVariables(env)];
  const merged: Record<string, unknown> = structuredClone(layer?.values ?? {});
  const sourced = new Map<string, SourcedValue>();
  for (const setting of SETTINGS) {
    const { key } = setting;
    const inFile = layer?.find(key);
    if (inFile !== undefined) sourced.set(key, { ...inFile, base });
    for (const [origin, words] of [
      [variableOf(key), env[variableOf(key)]],
      [`--${flagOf(key)}`, flags.get(key)],
    ] as const) {
      if (words === undefined || words === "") continue;
      const value = setting.fromText === undefined ? words : setting.fromText(words);
      if (put(merged, key, value)) sourced.set(key, { value, origin, base: directory });
    }
  }
  const parsed = CONFIG_SCHEMA.safeParse(merged);
  problems.push(...(parsed.error?.issues ?? []).flatMap((issue) => explainIssue(issue, sourced, layer)));
  for (const { key, required, help } of SETTINGS) {
    const isReported = problems.some((problem) => problem.key === key || key.startsWith(`${problem.key}.`));
    if (required !== true || sourced.has(key) || isReported) continue;
    const ways = `in the file, with ${variableOf(key)} or with --${flagOf(key)}`;
    problems.push({ key, where: "", what: `missing (${help}); set it ${ways}` });
  }
  if (problems.length > 0) throw new ConfigProblems(problems);

  const config = assemble(parsed.data, env, (setting) => pathOf(setting, sourced.get(setting.key), base));
  const where = (key: string) => sourced.get(key)?.origin ?? "";
  const more = checkConfig(config, where);
  if (more.length > 0) throw new ConfigProblems(more);
  const settings = SETTINGS.map((setting) => ({
    key: setting.key,
    value: sourced.get(setting.key)?.value ?? setting.default,
    origin: sourced.get(setting.key)?.origin ?? "default",
  }));
  const named = SETTINGS.filter(({ path }) => path === true);
  return {
    config,
    file: file && resolve(directory, file),
    env,
    settings,
    paths: new Map(named.map((one) => [one.key, pathOf(one, sourced.get(one.key), base)])),
  };
}

async function readText(path: string, name: string): Promise<string> {
  try {
    return await readFile(path, "utf8");
  } catch (error) {
    if (!isErrorOfPath(error)) throw deviceError(`read ${path}`, error, "try again");
    const what = (error as NodeJS.ErrnoException).code === "ENOENT" ? "no such file" : String(error);
    throw new ConfigProblems([
      {
        key: "",
        where: name,
        what: `${what}; name a configuration with --config FILE, or create one with quorate init`,
      },
    ]);
  }
}

function unknownVariables(env: ConfigSources["env"]): readonly ConfigProblem[] {
  const known = [...SETTINGS.map(({ key }) => variableOf(key)), ...OTHER_VARIABLES];
  return Object.keys(env)
    .filter((name) => name.startsWith("QUORATE_") && !known.includes(name) && !SERVICE_LINK.test(name))
    .map((name) => {
      const near = nearest(name, known);
      const todo = near === undefined ? "unset it" : `did you mean ${near}?`;
      return { key: "", where: "the environment", what: `unknown variable ${name}; ${todo}` };
    });
}

/**
 * Sets the value of a dotted key, such as `redis.tls.key`, in the nested object `target`. Returns false if a part of the key that
 * should name an object, such as `redis.tls`, has another kind of value. The schema reports that error later.
 */
function put(target: Record<string, unknown>, key: string, value: unknown): boolean {
  const names = key.split(".");
  const last = names.pop()!;
  for (const name of names) {
    target[name] ??= {};
    const next = target[name];
    if (typeof next !== "object" || next === null || Array.isArray(next)) return false;
    target = next as Record<string, unknown>;
  }
  target[last] = value;
  return true;
}

function explainIssue(
  issue: z.core.$ZodIssue,
  sourced: ReadonlyMap<string, SourcedValue>,
  layer: ConfigFile | undefined,
): readonly ConfigProblem[] {
  const path = issue.path.map(String).join(".");
  if (issue.code === "unrecognized_keys") {
    return issue.keys.map((name) => {
      const key = path === "" ? name : `${path}.${name}`;
      const near = nearest(name, keysAt(path)) ?? nearestKey(name);
      const todo = near === undefined ? `use one of ${keysAt(path).join(", ")}` : `did you mean ${near}?`;
      return { key, where: layer?.find(key)?.origin ?? "", what: `unknown key; ${todo}` };
    });
  }
  const setting = SETTINGS.find(({ key }) => path === key || path.startsWith(`${key}.`));
  const inFile = layer?.find(path)?.origin ?? "";
  const origin = setting === undefined ? undefined : sourced.get(setting.key)?.origin;
  // In a file, an entry of a list or map has a line of its own.
  const isFromFile = setting === undefined || layer?.find(setting.key)?.origin === origin;
  return [{ key: path, where: isFromFile ? inFile : (origin ?? ""), what: issue.message }];
}

/**
 * Returns the full dotted key of a setting whose last part is `name`. It is suggested to a user who has put that setting into the
 * wrong section of the configuration file.
 */
function nearestKey(name: string): string | undefined {
  return SETTINGS.map(({ key }) => key).find((key) => key.split(".").at(-1) === name);
}

function pathOf(setting: Setting, sourced: SourcedValue | undefined, base: string): string | undefined {
  const path = (sourced?.value as string | undefined) ?? setting.default;
  return path === undefined ? undefined : resolve(sourced?.base ?? base, path);
}

/** The settings as `CONFIG_SCHEMA` parses them, before defaults are applied. */
interface Parsed {
  readonly member: string;
  readonly durability?: Durability;
  readonly peers: {
    readonly listen: Address;
    readonly addresses?: ReadonlyMap<string, Address>;
    readonly lanes?: readonly string[];
  };
  readonly join?: ParsedJoin;
  readonly watchdog?: { readonly limit?: number };
  readonly clients?: { readonly memory?: number };
  readonly cache?: { readonly memory?: number };
  readonly absence?: { readonly log?: number };
  readonly verify?: boolean;
  readonly snapshot?: { readonly rate?: number };
  readonly minimum?: { readonly byzantine?: number };
  readonly unsafe?: { readonly heap?: boolean };
  readonly access?: "open" | "users";
  readonly insecure?: boolean;
  readonly encryption?: { readonly variable?: string; readonly command?: string };
  readonly backup?: {
    readonly hours?: number;
    readonly keep?: number;
    readonly archive?: boolean;
    readonly s3?: Partial<Record<"url" | "endpoint" | "region", string>>;
  };
  readonly log?: { readonly level?: LogLevel };
}

function assemble(
  data: unknown,
  env: ConfigSources["env"],
  pathOf: (setting: Setting) => string | undefined,
): ReplicaConfig {
  const parsed = data as Parsed;
  const path = (key: string) => pathOf(SETTINGS.find((setting) => setting.key === key)!);
  const tls = (server: string): TlsFiles | undefined => {
    const certificate = path(`${server}.tls.certificate`);
    const key = path(`${server}.tls.key`);
    const ca = path(`${server}.tls.ca`);
    // `checkConfig` refuses a pair with an empty half.
    if (certificate === undefined && key === undefined && ca === undefined) return undefined;
    return { certificate: certificate ?? "", key: key ?? "", ...(ca === undefined ? {} : { ca }) };
  };
  const servers = new Map<string, ServerConfig>();
  for (const { name, settings = [] } of SERVERS) {
    const group = (data as Record<string, Record<string, unknown> | undefined>)[name] ?? {};
    const listen = group["listen"] as Address | undefined;
    const values = settings.map((setting) => [
      setting.key,
      setting.path ? path(`${name}.${setting.key}`) : (group[setting.key] ?? defaultOf(setting)),
    ]);
    const given = values.filter(([, value]) => value !== undefined);
    if (listen !== undefined) servers.set(name, { listen, tls: tls(name), settings: Object.fromEntries(given) });
  }
  const { archive = true, hours = 24, keep = 7, s3: { url = "", endpoint, region } = {} } = parsed.backup ?? {};
  // The verbs read these variables too. Without them, a replica would send its backups to AWS.
  const service = {
    endpoint: endpoint ?? (env["AWS_ENDPOINT_URL"] || undefined),
    region: region ?? (env["AWS_REGION"] || undefined),
    credentials: path("backup.s3.credentials"),
    env,
  };
  const join = joinConfigOf(parsed, path, service);
  const folder = parseS3Url(url);
  const s3 = folder && { ...service, folder };
  const backup = { directory: path("backup.directory"), s3, everyHours: hours, keep, archive };
  return {
    member: parsed.member,
    genesis: path("genesis")!,
    key: path("key")!,
    data: path("data")!,
    durability: parsed.durability ?? "fsync",
    peers: {
      listen: parsed.peers.listen,
      addresses: new Map([...(join?.members ?? []), ...(parsed.peers.addresses ?? [])]),
      lanes: parsed.peers.lanes ?? [],
    },
    join,
    servers,
    watchdogMs: (parsed.watchdog?.limit ?? 45) * 1000,
    clientMemoryBytes: parsed.clients?.memory && parsed.clients.memory * 2 ** 20,
    cacheBytes: parsed.cache?.memory && parsed.cache.memory * 2 ** 20,
    absenceBytesMax: (parsed.absence?.log ?? 64) * 2 ** 20,
    verifiesState: parsed.verify ?? false,
    snapshotBytesPerSecond: (parsed.snapshot?.rate ?? 128) * 2 ** 20,
    byzantineMin: parsed.minimum?.byzantine ?? 0,
    allowsSmallHeap: parsed.unsafe?.heap ?? false,
    access: parsed.access ?? "open",
    insecure: parsed.insecure ?? false,
    encryption: keySources((kind) => (kind === "file" ? path("encryption.file") : parsed.encryption?.[kind])),
    backup: backup.directory === undefined && s3 === undefined ? undefined : backup,
    log: { level: parsed.log?.level ?? "info" },
  };
}

function defaultOf({ default: text, fromText = String, schema }: Setting): unknown {
  return text === undefined ? undefined : schema.parse(fromText(text));
}

interface ConfigFile {
  readonly values: Readonly<Record<string, unknown>>;
  /**
   * Returns the value of a dotted key in the configuration file, with the file name and line as its `origin`. Returns undefined
   * if the file does not have the key.
   */
  find(key: string): { readonly value: unknown; readonly origin: string } | undefined;
  readonly problems: readonly ConfigProblem[];
}

/** Parses the text of a configuration file as YAML, which also accepts JSON. `name` is the name of the file in messages. */
function parseFile(text: string, name: string): ConfigFile {
  const lines = new LineCounter();
  const document = parseDocument(text, { lineCounter: lines, prettyErrors: false, uniqueKeys: true });
  const place = (offset: number) => `${name}:${lines.linePos(offset).line}`;
  const problems = [...document.errors, ...document.warnings].map(({ message, pos }) => ({
    key: "",
    where: place(pos[0]),
    what: `invalid YAML: ${message.replace(/\.$/, "")}`,
  }));
  if (problems.length === 0 && document.contents !== null && !isMap(document.contents)) {
    problems.push({ key: "", where: name, what: "the file has no settings; write lines such as key: value" });
  }
  if (problems.length > 0 || document.contents === null) return { values: {}, find: () => undefined, problems };
  const values = document.toJS() as Record<string, unknown>;
  return {
    values,
    problems,
    find(key) {
      const path = key.split(".");
      const node = document.getIn(path, true);
      if (!isNode(node)) return undefined;
      const value = path.reduce<unknown>((at, step) => (at as never)?.[step], values);
      return { value, origin: place(node.range![0]) };
    },
  };
}
