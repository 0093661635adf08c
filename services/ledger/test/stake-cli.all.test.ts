// Stake through the command line, with real processes.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { checkpointOf, createLightClient, sourceOf } from "@quorate/client/light";
import { freePorts, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import type { StakeReport } from "../src/stake/index.ts";
import { rpcWithRetries as rpc } from "./rpc.ts";
import { Wallet, word } from "./wallet.ts";

const ETHER = 10n ** 18n;
const WAIT_MS = 240_000;
const wallets = [1, 2, 3, 4, 5].map((secret) => new Wallet(secret));

const ledger = {
  chainId: 1337,
  minGasPrice: "1000000000",
  allocations: Object.fromEntries(wallets.map(({ address }) => [address, { balance: `${1000n * ETHER}` }])),
  stake: {
    ...{ owner: wallets[0]!.address, seats: 4, periodSeconds: 12, unbondingSeconds: 3600, requiresApproval: false },
    candidates: wallets
      .slice(0, 4)
      .map(({ address }, at) => ({ name: `r${at + 1}`, account: address, amount: `${BigInt(100 - at) * ETHER}` })),
  },
};

async function quorate(secret: number, ...args: readonly string[]): Promise<string> {
  const [node = "", command = ""] = await quorateCommand();
  return (await promisify(execFile)(node, [command, ...args], { env: { QUORATE_ACCOUNT_KEY: word(secret) } })).stdout;
}

async function reaches(url: string, isReached: (report: StakeReport) => boolean): Promise<void> {
  let report: StakeReport;
  await waitUntil(
    // A replica that loses its seat closes its connections.
    () =>
      rpc(url, "quorate_getStake").then(
        (result) => isReached((report = result)),
        () => false,
      ),
    () => JSON.stringify(report),
    WAIT_MS,
  );
}

const seats = (expected: string) => (report: StakeReport) =>
  report.candidates
    .flatMap(({ name, role }) => (role === "member" ? name : []))
    .sort()
    .join(" ") === expected;

async function verifyFromGenesis(cluster: ProcessCluster, hash: `0x${string}`): Promise<number> {
  const light = createLightClient(
    await checkpointOf(readFileSync(join(cluster.directoryOf(0), "genesis.json"), "utf8")),
  );
  const source = sourceOf(
    light,
    [3, 0].map((index) => `${cluster.httpUrl(index)}/eth`),
  );
  expect((await source.receipt(hash)).status).toBe("success");
  await source.update();
  return light.checkpoint.term;
}

it("a new candidate takes a seat, replaces its replica and leaves, and a restored cluster selects again", {
  timeout: 1_800_000,
}, async () => {
  const cluster = await startProcessCluster({ replicas: 4, byzantine: 1, ledger, readyMs: WAIT_MS });
  const url = cluster.httpUrl(0);
  const stake = (secret: number, ...args: readonly string[]) => quorate(secret, "stake", ...args, "--url", url);
  const runNew = async (...verb: readonly string[]) => {
    const [peer, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string];
    const flags = [
      "--dir",
      temporaryDirectory("paris"),
      "--peers-listen",
      peer,
      "--http-listen",
      http,
      "--redis-listen",
      "off",
    ];
    const { config } = JSON.parse(await stake(5, ...verb, ...flags, "--json"));
    return {
      url: `http://${http}`,
      child: startProcess([...(await quorateCommand()), "start", "--config", config], { stdio: "ignore" }),
    };
  };
  await expect(stake(5, "bond", "1")).rejects.toThrow("NotCandidate(); the account is not an active candidate");
  await expect(quorate(1, "member", "remove", "r4", "--force", "--url", url)).rejects.toThrow(
    "stake selects the members",
  );
  const first = await runNew("register", "paris", "80", "--lock", "45d", "--commission", "2.5");
  await reaches(url, seats("paris r1 r2 r3"));
  expect(await stake(5, "list")).toMatch(/paris +member +80 +120 +28\.8 %[\s\S]*r4 +observer/);
  const { transaction } = JSON.parse(await stake(1, "bond", "0.5", "paris", "--json"));

  const second = await runNew("replace");
  await waitUntil(() => first.child.exitCode === 0, "the old replica to stop", WAIT_MS);
  await waitUntil(
    () =>
      fetch(`${second.url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ),
    "the new replica",
    WAIT_MS,
  );
  await reaches(second.url, seats("paris r1 r2 r3"));
  expect(await verifyFromGenesis(cluster, transaction)).toBeGreaterThanOrEqual(2);
  expect(await stake(1, "claim")).toMatch(/0\.000\d+ ether of fees/);

  await stake(5, "unbond", "80");
  await expect(stake(5, "withdraw")).rejects.toThrow("no tokens are released yet");
  await waitUntil(() => second.child.exitCode === 0, "the replica of the former candidate to stop", WAIT_MS);
  await reaches(url, seats("r1 r2 r3 r4"));
  expect(await stake(5, "show")).toMatch(/80 +20\d\d-.* UTC/);
  expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^quorate_stake_candidates\S* 4$/m);

  const backup = join(temporaryDirectory("backup"), "stake.backup");
  await quorate(1, "backup", backup, "--url", url);
  await Promise.all([0, 1, 2, 3].map((index) => cluster.kill(index)));
  const restored = await startProcessCluster({ replicas: 4, byzantine: 1, backup, readyMs: WAIT_MS });
  for (const index of [0, 1, 2, 3]) {
    const config = join(restored.directoryOf(index), "quorate.yaml");
    const { host, port } = restored.peerAddress(index);
    await quorate(
      index + 1,
      "stake",
      "adopt",
      "--config",
      config,
      "--address",
      `${host}:${port}`,
      "--url",
      restored.httpUrl(0),
    );
  }
  await reaches(restored.httpUrl(0), (report) => seats("r1 r2 r3 r4")(report) && report.committee.stakes[0]! > 1);
  expect(await verifyFromGenesis(restored, transaction)).toBeGreaterThanOrEqual(1);
});
