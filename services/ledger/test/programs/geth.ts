// A node of geth with the rules of Osaka, to compare with.

import { execFileSync, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts, startProcess, waitUntil } from "@quorate/test-kit";
import { rpc } from "../rpc.ts";

const MODULE = "github.com/ethereum/go-ethereum/cmd/geth@v1.17.12";
const PROGRAMS = join(import.meta.dirname, "node_modules/.cache/go");

/** Builds geth if it is missing, and adds it to the PATH of this process. The first build takes minutes. */
function install(): void {
  process.env["PATH"] = `${PROGRAMS}:${process.env["PATH"]}`;
  if (spawnSync("geth", ["version"]).status !== 0)
    execFileSync("go", ["install", MODULE], { env: { ...process.env, GOBIN: PROGRAMS }, stdio: "pipe" });
}

/**
 * Starts a geth development chain that makes a block for each transaction. Its genesis has the accounts of `alloc` in addition to
 * the system contracts.
 */
export async function startGeth(folder: string, chainId: number, alloc: object) {
  install();
  const genesis = JSON.parse(execFileSync("geth", ["--dev", "dumpgenesis"], { encoding: "utf8", stdio: "pipe" }));
  const config = Object.entries(genesis.config).filter(([name]) => !/^(amsterdam|bogota|bpo\d)Time/.test(name));
  // The balance of geth's own account would not leave room for others.
  const contracts = Object.entries<{ code?: string }>(genesis.alloc).filter(([, { code }]) => code !== undefined);
  const file = `${folder}.json`;
  const changed = { config: { ...Object.fromEntries(config), chainId }, gasLimit: "0x40000000" };
  writeFileSync(
    file,
    JSON.stringify({ ...genesis, ...changed, alloc: { ...Object.fromEntries(contracts), ...alloc } }),
  );
  const flags = ["--datadir", folder, "--cache.preimages", "--state.scheme", "hash", "--gcmode", "archive"];
  execFileSync("geth", ["init", ...flags.slice(0, 5), file], { stdio: "pipe" });
  const [port] = await freePorts(1);
  const http = ["--http", "--http.port", `${port}`, "--http.api", "eth,debug", "--http.rpcprefix", "/eth"];
  const child = startProcess(["geth", "--dev", "--ipcdisable", "--cache", "64", ...flags, ...http]);
  const url = `http://127.0.0.1:${port}`;
  await waitUntil(() => rpc(url, "eth_chainId").then(Boolean, () => false), "geth", 120_000);
  return { child, url };
}
