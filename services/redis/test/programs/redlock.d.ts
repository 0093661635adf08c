// The package has no types.
declare module "redlock" {
  import type { Redis } from "ioredis";

  interface Lock {
    unlock(): Promise<void>;
  }

  export default class Redlock {
    constructor(clients: readonly Redis[], options: { readonly retryCount: number; readonly retryDelay?: number });
    acquire(resources: readonly string[], durationMs: number): Promise<Lock>;
  }
}
