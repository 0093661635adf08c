// The services of a replica. Every replica loads all their modules; the configuration only turns servers on or off.
import { httpService } from "@quorate/http";
import { guardModules, type Module } from "@quorate/machine";
import { redisService } from "@quorate/redis";
import type { ConnectionExtension, ServerDefinition, Service } from "@quorate/server";
import { CONSOLE_DIRECTORY } from "./config/console-directory.ts";

/** Modules run their hooks in this order, and servers start in it. */
export const SERVICES: readonly Service[] = [redisService, httpService(CONSOLE_DIRECTORY)];

export const EXTENSIONS: readonly ConnectionExtension[] = SERVICES.flatMap(({ extension }) => extension ?? []);

export interface NamedServer extends ServerDefinition {
  readonly name: string;
}

export function serversOf(services: readonly Service[]): readonly NamedServer[] {
  return services.flatMap(({ name, server }) => (server === undefined ? [] : { ...server, name }));
}

export const SERVERS: readonly NamedServer[] = serversOf(SERVICES);

export interface AdditionalModules {
  /** Additional modules. All replicas of a cluster need the same ones, in the same order. */
  readonly modules?: readonly Module[];
  /** Runs each command of these modules twice, and stops if the results differ. Default: true, unless NODE_ENV is production. */
  readonly guard?: boolean;
}

/** The modules of the services, and the additional ones. */
export function allModules({
  modules = [],
  guard = process.env["NODE_ENV"] !== "production",
}: AdditionalModules = {}): readonly Module[] {
  return [...SERVICES.flatMap(({ module }) => module ?? []), ...(guard ? guardModules(modules) : modules)];
}
