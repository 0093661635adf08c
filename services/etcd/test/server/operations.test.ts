// What probes and monitoring ask of etcd's port, besides the API.
import { once } from "node:events";
import { connect } from "node:http2";
import { atEnd } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { frameHead } from "../../src/wire/frames.ts";
import { TestClient } from "../client.ts";
import { openServer } from "./open-server.ts";

function askHealth(url: string, method: string, service = "") {
  const session = connect(url).on("error", () => {});
  atEnd(() => session.destroy());
  const headers = {
    ":method": "POST",
    ":path": `/grpc.health.v1.Health/${method}`,
    "content-type": "application/grpc",
  };
  const request = Buffer.from([10, service.length, ...Buffer.from(service)]);
  return session
    .request(headers)
    .on("error", () => {})
    .end(Buffer.concat([frameHead(request.length), request]));
}

it("the health service of gRPC needs no sign-in, and its stream ends when the server stops", async () => {
  const { run, server, url } = await openServer();
  await run("USER.SET root PASSWORD secret +@all");
  const serving = Buffer.concat([frameHead(2), Buffer.from([8, 1])]);
  expect(await once(askHealth(url, "Check"), "data")).toEqual([serving]);
  expect((await once(askHealth(url, "Check", "other"), "response"))[0]).toMatchObject({ "grpc-status": "5" });
  const watch = askHealth(url, "Watch");
  expect(await once(watch, "data")).toEqual([serving]);
  const [[trailers]] = await Promise.all([once(watch, "trailers"), server.close()]);
  expect(trailers).toMatchObject({ "grpc-status": "14" });
});

it("without a quorum, the liveness probes succeed, and the readiness probes fail", async () => {
  const { replica, url } = await openServer();
  replica.refuse("no-quorum");
  const paths = ["/livez", "/health?exclude=NOSPACE&serializable=true", "/health?serializable=false", "/readyz"];
  expect(await Promise.all(paths.map(async (path) => (await fetch(url + path)).status))).toEqual([200, 200, 503, 503]);
});

it("/metrics has the names of etcd, also without a quorum", async () => {
  const { client, replica, url } = await openServer();
  await client.watch({ key: "b" });
  await client.put("a");
  await client.attempt("Put", {});
  const lines = async () => (await (await fetch(`${url}/metrics`)).text()).split("\n");
  const labels = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"';
  expect(await lines()).toEqual(
    expect.arrayContaining([
      "etcd_server_has_leader 1",
      "etcd_debugging_mvcc_keys_total 1",
      "etcd_debugging_mvcc_watcher_total 1",
      `etcd_mvcc_db_total_size_in_bytes ${(await client.call("Status")).dbSize}`,
      `grpc_server_handled_total{grpc_code="OK",${labels}} 1`,
      `grpc_server_handled_total{grpc_code="InvalidArgument",${labels}} 1`,
    ]),
  );
  replica.refuse("no-quorum");
  expect(await lines()).toContain("etcd_server_has_leader 0");
});

it("in a closed cluster, /metrics needs a user outside of tenants", async () => {
  const { run, url } = await openServer();
  for (const line of ["root PASSWORD secret +@all", "ann PASSWORD secret +@all TENANT shop"]) {
    await run(`USER.SET ${line}`);
    await run("TENANT.SET shop");
  }
  const statusFor = async (name: string) => {
    const { headers } = (await TestClient.connect(url, { user: { name, password: "secret" } })).raw;
    return (await fetch(`${url}/metrics`, { headers })).status;
  };
  expect([(await fetch(`${url}/metrics`)).status, await statusFor("ann"), await statusFor("root")]).toEqual([
    400, 403, 200,
  ]);
});

it("a call may have the invalid authority that version 3.5.0 of Go's client sends", async () => {
  const { client } = await openServer();
  client.raw.headers[":authority"] = "#initially=[127.0.0.1:2379;127.0.0.2:2379]";
  expect(await client.put("a")).toBe(2);
});
