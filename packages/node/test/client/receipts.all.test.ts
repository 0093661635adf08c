// `@quorate/client/receipts` against real replicas.
import { createHash, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { runInNewContext } from "node:vm";
import * as quorate from "@quorate/client";
import type { EpochsReport, ReceiptReport } from "@quorate/client/api";
import * as light from "@quorate/client/receipts";
import {
  encodeEpochCertificate,
  encodeReceipt,
  epochEndStatement,
  firstEpoch,
  genesisHash,
  headInput,
  headStatement,
  leafInput,
  toHex,
} from "@quorate/core";
import { createNodeCrypto, makeKeyPair } from "@quorate/replica";
import { tokenHash, tryCall } from "@quorate/server";
import { atEnd } from "@quorate/test-kit";
import { type ClusterOptions, startCluster } from "@quorate/test-kit/cluster";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { bundleReceipts } from "../../../client/test/browser/bundle.ts";
import { newGenesis, printGenesis } from "../../src/config/genesis-file.ts";
import { consoleExamples, outputPattern } from "../cli/console-examples.ts";
import { run } from "../cli/run.ts";
import { openRealCluster } from "./real-cluster.ts";

const { cmd, connect } = quorate;
const { createVerifier, receiptsOf } = light;
const UNPROVEN = { code: "UNPROVEN" };

async function open(options: ClusterOptions = {}, connecting: quorate.ConnectOptions = {}) {
  const cluster = await startCluster({ http: {}, ...options });
  const genesis = printGenesis(cluster.genesis);
  const urls = cluster.replicas.map((_, index) => cluster.httpUrl(index));
  const client = connect(urls, connecting);
  atEnd(() => client.close());
  const verifier = await createVerifier(genesis);
  return { client, cluster, genesis, receipts: receiptsOf(client, verifier), urls, verifier };
}

describe("a receipt", () => {
  it("is valid from the genesis after members and keys have changed, and not with any altered byte", async () => {
    const { cluster, genesis, receipts, verifier } = await open();
    const first = await receipts.run(cmd.set("k", "v"));
    await cluster.replace(0);
    await cluster.rotateKey(1);
    await Promise.all([1, 2, 3].map(() => receipts.run(cmd.incr("n"))));
    await cluster.kill(2);
    await cluster.start(2);
    await cluster.kill(1);
    const { entry, receipt } = await receipts.get(1);
    expect(entry).toEqual({ ...first.entry, epoch: 2 });
    expect(await verifier.verify(first.receipt)).toMatchObject({ epoch: 0, words: ["SET", "k", "v"], reply: "OK" });
    await verifier.addEpochs(verifier.epochs);
    await expect(verifier.verify(first.receipt, { epochMin: 1 })).rejects.toMatchObject(UNPROVEN);
    const stranger = await createVerifier(printGenesis(newGenesis(cluster.genesis)));
    await expect(stranger.verify(receipt)).rejects.toMatchObject(UNPROVEN);
    expect(await (await createVerifier(genesis)).verify(receipt)).toEqual(entry);

    const bytes = Buffer.from(receipt, "base64");
    const refuses = async (altered: Buffer, each = verifier): Promise<void> =>
      expect(await each.verify(altered.toString("base64")).catch((error) => error.code)).toBe(UNPROVEN.code);
    const masks = await fc.sample(fc.integer({ min: 1, max: 255 }), { numRuns: bytes.length });
    for (const [at, mask] of masks.entries()) await refuses(Buffer.from(bytes.with(at, bytes[at]! ^ mask)));
    const splices = fc.tuple(fc.nat(bytes.length), fc.nat(70), fc.uint8Array({ maxLength: 3 }));
    await fc.assert(
      fc.property(splices, async ([at, removed, added]) => {
        const altered = Buffer.concat([bytes.subarray(0, at), added, bytes.subarray(at + removed)]);
        if (!altered.equals(bytes)) await refuses(altered, await createVerifier(genesis));
      }),
    );
  });

  it("has the replies of the HTTP API, also in Byzantine mode", async () => {
    const { client, receipts } = await open({ replicas: 4, byzantine: 1 });
    await client.command("HSET", "h", "a", Uint8Array.of(255));
    await client.command("ZADD", "z", "inf", "top", "1.5", "low");
    await client.set("n", "9007199254740993");
    for (const line of [
      "HGETALL h",
      "ZRANGE z 0 -1 WITHSCORES",
      "ZSCORE z top",
      "GET none",
      "INCRBY n 0",
      "SMEMBERS s",
    ]) {
      const [name, ...words] = line.split(" ");
      expect((await receipts.run(cmd.command(name!, ...words))).value, line).toEqual(
        await client.command(name!, ...words),
      );
    }
    await expect(receipts.run(cmd.incr("h"))).rejects.toMatchObject({
      code: "WRONGTYPE",
      proven: { entry: { number: 7 } },
    });
  });

  it("is proven when many old and new ones are asked for at once", async () => {
    const { client, receipts } = await open();
    await client.pipeline(Array.from({ length: 300 }, (_, at) => cmd.command("RECEIPT.RUN", at, "INCR", "n")));
    const proven = await Promise.all([1, 300, 2, 44, 45, 256, 257, 299, 150].map((number) => receipts.get(number)));
    for (const { entry } of proven) expect(entry.reply).toBe(entry.number);
    await expect(receipts.get(301)).rejects.toThrow(/there is no receipt 301/);
  });

  it("corrects a false reply, and does not come from a replica that supplies the receipt of another command", async () => {
    let lies = (_url: string, text: string): string => text;
    const lying: typeof fetch = async (url, init) => {
      const response = await fetch(url, init);
      return new Response(lies(String(url), await response.text()), response);
    };
    const { receipts } = await open({}, { fetch: lying });
    const { receipt: old } = await receipts.run(cmd.incr("n"));
    lies = (_, text) => text.replace('"reply":[2,2]', '"reply":[2,99]');
    expect((await receipts.run(cmd.incr("n"))).value).toBe(2);
    lies = (url, text) =>
      url.includes("/v1/receipts/") ? JSON.stringify({ receipt: old }) : text.replace("[3,3]", "[1,1]");
    await expect(receipts.run(cmd.incr("n"))).rejects.toThrow(/the receipt is of another command/);
  });

  it("is refused if a replica has run the command as another user", async () => {
    const password = "a long password";
    const { client, urls, verifier } = await open({ replicas: 1 });
    await client.set("k", "v");
    await client.command("USER.SET", "root", "PASSWORD", password, "+@all");
    const asEve: typeof fetch = (url, init) => {
      const headers = { ...init?.headers, authorization: `Basic ${btoa(`eve:${password}`)}` };
      return fetch(url, { ...init, headers });
    };
    const [root, fooled] = [fetch, asEve].map((each) => connect(urls, { user: "root", password, fetch: each }));
    atEnd(() => Promise.all([root!.close(), fooled!.close()]));
    await root!.command("USER.SET", "eve", "PASSWORD", password);
    await root!.command("USER.RULES", "eve", "+@all", "-@admin", "resetkeys", "~other");
    const keysOf = (each: quorate.Client) => receiptsOf(each, verifier).run(cmd.command("KEYS", "*"));
    expect((await keysOf(root!)).value).toEqual(["k"]);
    await expect(keysOf(fooled!)).rejects.toThrow(/the receipt is of another command/);
  });

  it("comes from the next replica if one sends nonsense, and is not awaited after an abort", async () => {
    let answer: (() => Promise<Response>) | undefined;
    const lying: typeof fetch = (url, init) => (String(url).includes("/receipts/") && answer?.()) || fetch(url, init);
    const { client, receipts, verifier } = await open({}, { fetch: lying });
    answer = async () => {
      answer = undefined;
      return Response.json({ detail: { toString: 0 } });
    };
    expect((await receipts.run(cmd.incr("n"))).value).toBe(1);
    const aborted = receiptsOf(client.with({ signal: AbortSignal.abort() }), verifier);
    await expect(aborted.get(1)).rejects.toMatchObject(UNPROVEN);
  });

  it("does not reach `epochMin` with epoch certificates that old keys have forged", async () => {
    const { privateKey, publicKey } = makeKeyPair();
    const genesis = newGenesis({ members: [{ name: "a", stake: 1, publicKey }], fault: { crash: 0, byzantine: 0 } });
    const cluster = toHex(genesisHash(genesis, createNodeCrypto({ publicKeys: [] })));
    const signed = (statement: Uint8Array) => new Map([[0, sign(null, statement, privateKey)]]);
    const endAt = (start: number) => {
      const header = { next: { ...firstEpoch(genesis), epoch: 1, start }, time: 0, digest: "" };
      return encodeEpochCertificate({ ...header, signatures: signed(epochEndStatement(cluster, header)) });
    };
    const hash = (bytes: Uint8Array) => createHash("sha256").update(bytes).digest();
    const entry = Uint8Array.of(1, 0, 1, 0, 0, 0, 0, 4);
    const previous = new Uint8Array(32);
    const signatures = signed(headStatement(cluster, 1, 1, hash(headInput(previous, hash(leafInput(entry))))));
    const base64 = (bytes: Uint8Array) => bytes.toBase64();
    const forged = base64(encodeReceipt({ entry, previous, leaves: [], epoch: 1, signatures, epochs: [endAt(5)] }));

    const fooled = await createVerifier(printGenesis(genesis));
    await fooled.verify(forged);
    await expect(fooled.verify(forged, { epochMin: 1 })).rejects.toMatchObject({ code: "USAGE" });
    const warned = await createVerifier(printGenesis(genesis));
    await warned.addEpochs([base64(endAt(7))]);
    await expect(warned.verify(forged, { epochMin: 1 })).rejects.toThrow(/two different epoch certificates/);
  });

  it("is verified with only the globals of browsers", async () => {
    const { genesis, receipts } = await open({ replicas: 1 });
    const { receipt } = await receipts.run(cmd.set("k", "v"));
    const page = { TextEncoder, TextDecoder, crypto, atob, btoa, Uint8Array, genesis, receipt };
    const script = `${await bundleReceipts()}; quorate.createVerifier(genesis).then((verifier) => verifier.verify(receipt))`;
    expect((await runInNewContext(script, page)).reply).toBe("OK");
  });

  it("needs a token, and the epoch certificates need none", async () => {
    const { client, cluster, urls, verifier } = await open();
    await client.command("RECEIPT.RUN", "tag", "PING");
    await cluster.rotateKey(0);
    await client.command("USER.SET", "root", "PASSWORD", "a long password", "+@all");
    await expect.poll(async () => (await fetch(`${urls[0]}/v1/receipts/1`)).status).toBe(401);
    await verifier.addEpochs(((await (await fetch(`${urls[0]}/v1/epochs`)).json()) as EpochsReport).epochs);
    expect(verifier.epoch).toBe(1);
    const headers = { authorization: `Basic ${btoa("root:a long password")}` };
    const { receipt } = (await (await fetch(`${urls[0]}/v1/receipts/1?from=1`, { headers })).json()) as ReceiptReport;
    expect(await verifier.verify(receipt)).toMatchObject({ tag: "tag", reply: "PONG" });
  });
});

describe("docs/receipts.md", () => {
  const page = readFileSync(new URL("../../../../docs/receipts.md", import.meta.url), "utf8");

  it("has a program that prints what its comments say", async () => {
    const { genesis, urls } = await open({ replicas: 1 });
    const code = /```ts\n([\s\S]*?)```/
      .exec(page)![1]!
      .replace(/^import .*$/gm, "")
      .replace("http://127.0.0.1:8001", urls[0]!);
    const printed: string[] = [];
    const log = (...words: unknown[]) => printed.push(words.join(" "));
    const names = { ...quorate, ...light, readFileSync: () => genesis, console: { log } };
    await new Function(...Object.keys(names), `return (async () => { ${code} })();`)(...Object.values(names));
    expect(printed).toEqual([...code.matchAll(/; \/\/ (.*)$/gm)].map(([, text]) => text));
  });

  it("shows the real output of its commands", async () => {
    const { urls } = await open({ replicas: 1 });
    for (const { line, output } of consoleExamples(page)) {
      const [program, verb, ...words] = line.replace("http://127.0.0.1:8001", urls[0]!).split(" ");
      const text =
        program === "curl"
          ? await (await fetch(words[0]!)).text()
          : (await run(verb!, "--url", urls[0]!, ...words)).stdout;
      expect(text.trim(), line).toMatch(outputPattern(output));
    }
  });
});

it("a replica proves a receipt after the state has removed the entries that followed it", async () => {
  const users = ["root", "eve"].map((name) => [name, "TOKENHASH", tokenHash(name.repeat(11)), "+@all"]);
  const replica = (await openRealCluster({ replicas: 1, durability: "memory", users })).replica(0);
  const write = (user: string, tag: string) => tryCall(replica, ["RECEIPT.RUN", tag, "PING"], { user });
  await write("root", "first");
  await write("root", "second");
  for (let count = 0; count < 260; count++) await write("eve", "x".repeat(262_000));
  const proofs = [];
  for (const number of [100, 1, 3]) proofs.push(await replica.prove(number, 0));
  expect(proofs.map((proof) => proof?.leaves.length)).toEqual([162, 1, undefined]);
});
