// The services of a replica. Every replica loads all their modules; the configuration only turns servers on or off.
import { ConfigurationError, type Genesis, SERVICES_BYTES_MAX } from "@quorate/core";
import { etcdService } from "@quorate/etcd";
import { httpService } from "@quorate/http";
import { type LedgerGenesis, ledgerService } from "@quorate/ledger";
import { type ApplicationModule, assertModules, type Module } from "@quorate/machine";
import { checkScriptStack, redisService } from "@quorate/redis";
import { searchService } from "@quorate/search";
import type { ConnectionExtension, InitialMember, ServerDefinition, Service } from "@quorate/server";
import { CONSOLE_DIRECTORY } from "./console-directory.ts";

/** The built-in services. Their modules run their hooks in this order, and their servers start in this order. */
export const SERVICES: readonly Service[] = [
  redisService,
  httpService(CONSOLE_DIRECTORY),
  ledgerService,
  searchService,
  etcdService,
];

export const EXTENSIONS: readonly ConnectionExtension[] = SERVICES.flatMap(({ extension }) => extension ?? []);

export interface NamedServer extends ServerDefinition {
  readonly name: string;
}

export function serversOf(services: readonly Service[]): readonly NamedServer[] {
  return services.flatMap(({ name, server }) => (server === undefined ? [] : { ...server, name }));
}

export const SERVERS: readonly NamedServer[] = serversOf(SERVICES);

/** The flags of `quorate local` and `quorate init` that turn optional servers on, by the name of the service. */
export interface ServerFlags {
  readonly etcd?: boolean | undefined;
}

export const serversWith = (flags: ServerFlags): readonly NamedServer[] =>
  SERVERS.filter(({ isOptional, name }) => isOptional !== true || flags[name as keyof ServerFlags] === true);

/** The services' part of the genesis for a cluster that runs the documented examples of all commands. */
export const EXAMPLE_GENESIS: Pick<Genesis, "services"> = {
  services: Object.fromEntries(SERVICES.flatMap(({ name, genesis }) => (genesis ? [[name, genesis.example]] : []))),
};

export const hasStake = ({ services }: Pick<Genesis, "services">): boolean =>
  (services?.["ledger"] as LedgerGenesis | undefined)?.stake !== undefined;

/**
 * Throws a `ConfigurationError` if the data that a genesis has for its services are invalid or too large, or belong to an unknown
 * service.
 */
export function checkServices({ services = {} }: Pick<Genesis, "services">): void {
  if (Buffer.byteLength(JSON.stringify(services)) > SERVICES_BYTES_MAX)
    throw new ConfigurationError(`the data of the services exceed ${SERVICES_BYTES_MAX} bytes`, ["start with less"]);
  for (const [name, data] of Object.entries(services)) {
    const section = SERVICES.find((service) => service.name === name)?.genesis;
    if (section === undefined)
      throw new ConfigurationError(`the genesis has data for the unknown service ${name}`, [
        "use the version of Quorate that created the cluster",
      ]);
    section.check(data);
  }
}

/**
 * Completes the section `services` of a new genesis, and returns it. Each service may add data to its own entry that it derives
 * from the initial members.
 */
export async function completeServices(
  services: Genesis["services"],
  initialMembers: readonly InitialMember[],
): Promise<Genesis["services"]> {
  const entries = Object.entries(services ?? {}).map(async ([name, data]) => {
    const section = SERVICES.find((service) => service.name === name)?.genesis;
    return [name, section?.complete === undefined ? data : await section.complete(data, initialMembers)] as const;
  });
  return services && Object.fromEntries(await Promise.all(entries));
}

/**
 * Returns the modules of the built-in services for this genesis, followed by the application's additional `modules`. Rejects with a
 * `ConfigurationError` if this process cannot run them as other replicas do.
 */
export async function allModules(
  { services = {} }: Pick<Genesis, "services">,
  { modules = [] }: { readonly modules?: readonly ApplicationModule[] } = {},
): Promise<readonly Module[]> {
  assertModules(modules);
  await checkScriptStack();
  const builtIn = await Promise.all(
    SERVICES.map(({ name, genesis, module }) =>
      services[name] === undefined ? module : genesis?.loadModule(services[name]),
    ),
  );
  return [...builtIn.flatMap((module) => module ?? []), ...modules];
}
