// The implementations of the transport port against its conformance suite.
import { advance, useTestClock } from "@quorate/test-kit/clock";
import { beforeEach, describe, it } from "vitest";
import { hubOf } from "./rosters.ts";
import { TEST_TUNING, TlsCluster } from "./tls-cluster.ts";
import { transportConformance } from "./transport-conformance.ts";

const PAUSE_MS = 10;
const pause = (): Promise<void> => advance(PAUSE_MS);

beforeEach(useTestClock);

describe("the TLS transport conforms", () => {
  const subject = {
    pause,
    create: async (members: number) => {
      const cluster = new TlsCluster(members);
      await cluster.relay();
      return Object.assign(cluster, {
        queueBytesMax: TEST_TUNING.queueBytesMax,
        silentPauses: (2 * TEST_TUNING.silenceMs) / PAUSE_MS,
      });
    },
  };
  for (const { name, run } of transportConformance(subject)) it(name, run);
});

describe("the memory transport conforms", () => {
  const subject = {
    pause,
    create: (members: number) => {
      const queueBytesMax = 8 * 1024 * 1024;
      const hub = hubOf(members, { noticeMs: 50, queueBytesMax });
      return {
        transport: (member: number) => hub.transport(member),
        cut: (from: number, to: number) => hub.cut({ from, to }),
        heal: (from: number, to: number) => hub.heal({ from, to }),
        keys: hub.keys,
        queueBytesMax,
        silentPauses: 20,
        close: async () => {},
      };
    },
  };
  for (const { name, run } of transportConformance(subject)) it(name, run);
});
