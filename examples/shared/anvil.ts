// Foundry's anvil: another implementation of Ethereum, to compare with. It funds the same ten accounts as `quorate local`.
import { spawn } from "node:child_process";
import { requireLarge } from "./artifacts.ts";
import { Connection } from "./connection.ts";
import { adopt, lineOf } from "./processes.ts";

export async function startAnvil(chainId: number, flags: readonly string[] = []): Promise<Connection> {
  const { arch, platform } = process;
  const system = `${platform}-${arch === "x64" ? "amd64" : arch}`;
  const suffix = platform === "win32" ? ".exe" : "";
  const program = requireLarge.resolve(`@foundry-rs/anvil-${system}/bin/anvil${suffix}`);
  const own = ["--port", "0", "--chain-id", `${chainId}`, "--hardfork", "osaka", "--base-fee", "0"];
  // Without `--prune-history`, anvil would write old states to the home directory.
  const words = [...own, "--prune-history", ...flags];
  const line = await lineOf(adopt(spawn(program, words, { stdio: ["ignore", "pipe", "inherit"] })), /^Listening on /);
  return new Connection([`http://${line.split(" ").at(-1)}`], chainId);
}
