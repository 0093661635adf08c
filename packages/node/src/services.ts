// The services of a replica. Every replica loads all their modules; the configuration only turns servers on or off.
import { guardModules, type Module } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";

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
  return [redisModule, ...(guard ? guardModules(modules) : modules)];
}
