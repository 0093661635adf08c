// Serves the page, on loopback only. `/eth` leads to a running replica; the other paths fund accounts and kill replicas.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { build } from "esbuild";
import { formatEther, isAddress, maxUint256, toHex } from "viem";
import { deployAave } from "../shared/aave.ts";
import { accountOf, type Cluster, deployer, startCluster } from "../shared/cluster.ts";
import { type Connection, callOf } from "../shared/connection.ts";
import { deployOracle, report } from "../shared/oracle.ts";
import { quorate } from "../shared/processes.ts";
import { createTreasury, FIRST_PRICE, tokens } from "../shared/treasury.ts";
import { deployV2, isGoldFirst } from "../shared/uniswap.ts";

const visitor = accountOf(5);
const trader = accountOf(6);
const BODY_BYTES_MAX = 512 * 1024;
const GIFTS_MAX = 100;
const inPage = (name: string): string => join(import.meta.dirname, `page/${name}`);

async function openMarket(ledger: Connection) {
  const treasury = await createTreasury(ledger);
  const oracle = await deployOracle(ledger);
  const { gold, usd } = treasury;
  const { pool: pair, router } = await deployV2(ledger, treasury);
  const aave = await deployAave(ledger, treasury, oracle);
  const funded = new Set<string>();
  let giving = Promise.resolve();
  const fund = (address: string): Promise<void> => {
    if (!isAddress(address) || funded.has(address.toLowerCase()) || funded.size >= GIFTS_MAX) return giving;
    funded.add(address.toLowerCase());
    const give = async (): Promise<void> => {
      await ledger.send(deployer, { to: address, value: tokens(10) });
      await treasury.pay(gold, address, tokens(100));
      await treasury.pay(usd, address, tokens(100n * FIRST_PRICE));
    };
    return (giving = giving.then(give, give));
  };
  for (const { address } of [visitor, trader]) await fund(address);
  for (const token of [gold, usd]) await ledger.send(trader, callOf(token, "approve", router.address, maxUint256));
  // The reporters copy the pool's price, so that a visitor can move it. Real reporters use independent sources.
  const tick = async (): Promise<void> => {
    const [held, paid] = await Promise.all([gold, usd].map((token) => ledger.read(token, "balanceOf", pair.address)));
    const price = Number(formatEther((paid! * tokens(1)) / held!));
    await report(ledger, oracle, [price, price, price]);
    const size = tokens((0.1 + Math.random()).toFixed(3));
    const [amount, from, to] = Math.random() < 0.5 ? [size, gold, usd] : [size * FIRST_PRICE, usd, gold];
    const swap = [amount, 0, [from.address, to.address], trader.address, maxUint256];
    await ledger.attempt(trader, callOf(router, "swapExactTokensForTokens", ...swap));
  };
  for (let turn = 0; turn < 20; turn++) await tick();
  const key = toHex(visitor.getHdKey().privateKey!);
  return { fund, tick, settings: { gold, usd, pair, router, aave, key, isGoldFirst: isGoldFirst(treasury) } };
}

function validatorsOf({ directory, members }: Cluster) {
  const running = new Map<string, () => void>(
    members.map(({ name, pid }) => [name, () => process.kill(pid, "SIGKILL")]),
  );
  const isReady = (http: string) =>
    fetch(`http://${http}/readyz`, { signal: AbortSignal.timeout(1000) }).then(
      ({ ok }) => ok,
      () => false,
    );
  const stateOf = async ({ http, name }: Cluster["members"][number]) => {
    return { name, state: !running.has(name) ? "killed" : (await isReady(http)) ? "running" : "waiting" };
  };
  return {
    list: () => Promise.all(members.map(stateOf)),
    kill(name: string): void {
      running.get(name)?.();
      running.delete(name);
    },
    start(name: string): void {
      if (running.has(name) || members.every((member) => member.name !== name)) return;
      const child = quorate(["start", "--config", join(directory, name, "quorate.yaml")], {}, "ignore");
      running.set(name, () => child.kill("SIGKILL"));
    },
    async forward(body: string): Promise<string> {
      for (const { http } of members) {
        const init = { method: "POST", body, headers: { "content-type": "application/json" } };
        const answer = await fetch(`http://${http}/eth`, { ...init, signal: AbortSignal.timeout(8000) }).catch(
          () => undefined,
        );
        if (answer?.ok) return await answer.text();
      }
      throw new Error("no validator answers");
    },
  };
}

/**
 * Returns whether to accept a request, judging by its host, origin and body size. Pages of other sites may not use this server.
 * Browser extensions may, because wallets are extensions.
 */
function isAllowed({
  headers: { host = "", origin, "content-length": length, "transfer-encoding": coding },
}: IncomingMessage) {
  const isOwn = origin === undefined || origin === `http://${host}` || /^[\w-]+-extension:/.test(origin);
  return (
    /^(127\.0\.0\.1|localhost):\d+$/.test(host) &&
    isOwn &&
    coding === undefined &&
    Number(length ?? 0) <= BODY_BYTES_MAX
  );
}

export async function serve(port: number): Promise<void> {
  const server = createServer();
  await once(server.listen(port, "127.0.0.1"), "listening").catch(({ code }: NodeJS.ErrnoException) => {
    throw new Error(`cannot listen on port ${port} (${code}); give another one with --port`);
  });
  console.log("starting four validators, and deploying Safe, Uniswap and Aave");
  const cluster = await startCluster();
  const { fund, settings, tick } = await openMarket(cluster.ledger);
  const validators = validatorsOf(cluster);
  const script = await build({ entryPoints: [inPage("page.js")], bundle: true, format: "esm", write: false });
  const json = (act: (body: string) => unknown) => async (body: string) => JSON.stringify((await act(body)) ?? null);
  const routes = new Map<string, [type: string, answer: (body: string) => Promise<string> | string]>([
    ["GET /", ["text/html", () => readFileSync(inPage("index.html"), "utf8")]],
    ["GET /page.css", ["text/css", () => readFileSync(inPage("page.css"), "utf8")]],
    ["GET /page.js", ["text/javascript", () => script.outputFiles[0]!.text]],
    ["GET /settings", ["application/json", json(() => settings)]],
    ["GET /validators", ["application/json", json(validators.list)]],
    ["POST /kill", ["application/json", json(validators.kill)]],
    ["POST /start", ["application/json", json(validators.start)]],
    ["POST /fund", ["application/json", json(fund)]],
    ["POST /eth", ["application/json", validators.forward]],
  ]);
  server.on("request", async (request, response) => {
    const route = routes.get(`${request.method} ${request.url}`);
    if (route === undefined || !isAllowed(request)) return void response.writeHead(route ? 403 : 404).end();
    try {
      const answer = await route[1](await text(request));
      response.writeHead(200, { "content-type": `${route[0]}; charset=utf-8` }).end(answer);
    } catch (error) {
      response.writeHead(503).end((error as Error).message);
    }
  });
  console.log(`open http://127.0.0.1:${(server.address() as { port: number }).port}/ and press Ctrl-C to stop`);
  for (; ; await pause(1000)) await tick().catch(({ message }: Error) => console.error(message));
}
