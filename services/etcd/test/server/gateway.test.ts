import { request } from "node:http";
import { json } from "node:stream/consumers";
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import type { Json } from "../client.ts";
import { putsOf } from "../model.ts";
import { openServer } from "./open-server.ts";

async function post(
  url: string,
  path: string,
  body: string,
  headers: Record<string, string> = {},
): Promise<[number, Json]> {
  const response = await fetch(`${url}/v3/${path}`, { method: "POST", body, headers });
  return [response.status, await response.json()];
}

it("the gateway uses base64, texts for numbers and no defaults, and ignores unknown fields", async () => {
  const { url } = await openServer();
  await post(url, "kv/put", '{"key":"YQ==","value":"fQ==","retry":{"a":"}\\""}}');
  const header = { cluster_id: "1", member_id: "1", revision: "2", raft_term: "1" };
  const kvs = [{ key: "YQ==", create_revision: "2", mod_revision: "2", version: "1", value: "fQ==" }];
  for (const end of ["range_end", "rangeEnd"])
    expect(await post(url, "kv/range", `{"key":"AA==","${end}":"AA=="}`)).toEqual([200, { header, kvs, count: "1" }]);
  expect(await post(url, "lease/leases", "")).toEqual([200, { header }]);
  const notFound = { code: 5, message: "etcdserver: requested lease not found" };
  expect(await post(url, "kv/lease/revoke", '{"ID":"7"}')).toEqual([404, notFound]);
});

it("the gateway reads each 64-bit integer exactly, as a number and as a string", async () => {
  const { url } = await openServer();
  const ids = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).filter((id) => id !== 0n);
  // Digits and quotes inside strings are no numbers.
  const key = "1234567890123456";
  const other = JSON.stringify('"\\ 12345678901234567890');
  await fc.assert(
    fc.property(ids, fc.boolean(), async (id, isQuoted) => {
      const ID = isQuoted ? `"${id}"` : id;
      expect((await post(url, "lease/grant", `{"TTL": 60, "ID": ${ID}}`))[1].ID).toBe(String(id));
      await post(url, "kv/put", `{"other":${other},"key":"${key}","lease":${ID}}`);
      expect((await post(url, "lease/keepalive", `{"ID":${ID}}`))[1].result).toMatchObject({ ID: `${id}`, TTL: "60" });
      expect((await post(url, "lease/timetolive", `{"ID":${ID},"keys":true}`))[1].keys).toEqual([key]);
      expect((await post(url, "lease/revoke", `{"ID":${ID}}`))[0]).toBe(200);
    }),
    { examples: [[7587848875123456789n, false]], numRuns: scaled({ small: 10, all: 200 }) },
  );
});

it("the gateway joins the slices of a long range", async () => {
  const { run, url } = await openServer();
  await Promise.all(putsOf("k", 1000).map(run));
  const [, { count, kvs }] = await post(url, "kv/range", '{"key":"AA==","range_end":"AA=="}');
  expect([count, kvs.length]).toEqual(["1000", 1000]);
});

it("a watch of the gateway outlasts its request, and sends one line for each response", async () => {
  const { client, url } = await openServer();
  const response = await fetch(`${url}/v3/watch`, { method: "POST", body: '{"create_request":{"key":"YQ=="}}' });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  expect(JSON.parse((await reader.read()).value!)).toMatchObject({ result: { created: true } });
  await client.put("a");
  expect((await reader.read()).value).toMatch(/^\{"result":\{"header":.*"events":\[\{"kv":\{"key":"YQ==".*\}\n$/);
  await reader.cancel();
});

it.each(["[1]", '{"key":', '{"key":5}', '{"limit":"many"}', `{"a":${"[".repeat(8000)}}`])(
  "the gateway refuses the malformed body %.12s",
  async (body) => {
    const { url } = await openServer();
    expect(await post(url, "kv/range", body)).toEqual([
      400,
      { code: 3, message: expect.stringContaining("malformed") },
    ]);
  },
);

it("the gateway refuses the pages of other sites and foreign host names, but not their checks of health", async () => {
  const { client, url } = await openServer({ hosts: ["etcd.example"] });
  const statusOf = (path: string, headers: Record<string, string>) =>
    new Promise((resolve) => {
      const method = path === "/health" ? "GET" : "POST";
      const sent = request(url + path, { method, headers, agent: false }, (response) =>
        resolve(response.resume().statusCode),
      );
      sent.end(method === "POST" ? '{"key":"YQ=="}' : undefined);
    });
  const refused = [{ origin: "https://evil.example" }, { host: "evil.example" }].map((headers) =>
    statusOf("/v3/kv/put", headers),
  );
  expect([await Promise.all(refused), await client.values()]).toEqual([[403, 403], []]);
  expect([
    await statusOf("/v3/kv/put", { host: "etcd.example" }),
    await statusOf("/health", { host: "other" }),
  ]).toEqual([200, 200]);
});

it("the gateway accepts any host name from programs that must sign in, and not in an open cluster", async () => {
  const { run, url } = await openServer();
  const send = (path: string, body: object, headers: Record<string, string> = {}) =>
    new Promise<[number | undefined, Json]>((resolve) => {
      const options = { method: "POST", headers: { host: "etcd:2379", ...headers }, agent: false };
      request(`${url}/v3/${path}`, options, async (response) =>
        resolve([response.statusCode, await json(response)]),
      ).end(JSON.stringify(body));
    });
  const put = async (headers: Record<string, string>) => (await send("kv/put", { key: "YQ==" }, headers))[0];
  expect(await put({ authorization: "invented" })).toBe(403);
  await run("USER.SET root PASSWORD secret +@all");
  const [, { token: authorization }] = await send("auth/authenticate", { name: "root", password: "secret" });
  expect([await put({ authorization }), await put({ authorization, origin: "http://etcd:2379" })]).toEqual([200, 403]);
});
