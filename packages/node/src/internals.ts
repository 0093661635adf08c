// `quorate/internals`: what the tests and the scripts of other packages need, including the hooks. Any version may change it.
export { openServers } from "./run/create-replica.ts";
export { createLocalCluster, type LocalCluster, type LocalClusterOptions } from "./run/local-cluster.ts";
export type { ServersOptions } from "./run/start-servers.ts";
export { SERVICES } from "./services/services.ts";
