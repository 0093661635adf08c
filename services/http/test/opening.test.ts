import { waitUntil } from "@quorate/test-kit";
import { testHost } from "@quorate/test-kit/host";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { expect, it, onTestFinished } from "vitest";
import { startHttpServer } from "../src/http-server.ts";
import { send } from "./open-server.ts";

it.each(["recovering", "no-quorum"] as const)(
  "after its start, the server answers probes, and delays commands until the replica is ready (%s)",
  async (reason) => {
    const replica = createSoloReplica();
    replica.refuse(reason);
    const server = await startHttpServer({ ...testHost(replica), limits: { openingMs: 60_000 } });
    onTestFinished(() => server.close());
    const port = Number(server.address.split(":")[1]);
    const put = () => send(port, "/v1/commands", { method: "POST", json: { words: ["SET", "a", "1"] } });
    const early = put();
    await waitUntil(() => server.connections === 1);
    expect([(await send(port, "/readyz")).status, (await send(port, "/v1/explain")).status]).toEqual([503, 200]);
    replica.refuse(undefined);
    expect((await early).json.outcome).toBe("committed");
    replica.refuse("no-quorum");
    expect((await put()).json.code).toBe("NOQUORUM");
  },
);
