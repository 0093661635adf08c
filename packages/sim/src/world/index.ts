// The simulated world alone, without workloads and checkers: for programs that show a cluster or measure it.
export { Operator } from "../fault/operator.ts";
export { createRng, type Rng } from "../rng.ts";
export { WALL_EPOCH_MS } from "./clock.ts";
export { type DelayModel, LAN } from "./delays.ts";
export { type DiskModel, FAST_DISK } from "./disk.ts";
export { Events } from "./events.ts";
export { type Endpoint, Network } from "./network.ts";
export type { Answer, Replica, ReplicaObserver, StartKind } from "./replica.ts";
export { type AppliedCommit, adaptMachine, type CommandTicket } from "./state.ts";
export { CLUSTER, createToyCrypto, toyKey, toyKeys } from "./toy-crypto.ts";
export { type Adversaries, World, type WorldOptions } from "./world.ts";
