import { expect, it } from "vitest";
import { etcdVersion } from "../cluster/etcd.ts";
import { measure, withBoth } from "./compare.ts";

it.skipIf(etcdVersion() === undefined)(
  "three replicas take at most twice the CPU time of etcd for a write, even while other programs run",
  async () => {
    const [own, peer] = await withBoth(async (systems) => {
      const measured: number[] = [];
      for (const system of systems)
        measured.push((await measure(system, { connections: 64, pipeline: 1, operation: "write" }, 4_000)).cpu);
      return measured;
    });
    expect(own).toBeLessThan(2 * peer!);
  },
  600_000,
);
