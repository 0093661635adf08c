// Routes for the console: figures of this replica and of the others, and the list of commands.
import type { ClusterReport, CommandList, CommandSummary, FiguresReport } from "@quorate/client/api";
import type { EpochMember } from "@quorate/core";
import type { Exchange } from "./exchange.ts";
import { badRequest, noSuchPath, problem } from "./problem.ts";
import { faultRequest } from "./schemas.ts";

export function getFigures(exchange: Exchange): void {
  exchange.sendJson(200, ownFigures(exchange));
}

export async function getCluster(exchange: Exchange): Promise<void> {
  const { memberFigures, replica } = exchange.server;
  const after = exchange.queryWhole("after", 0) ?? 0;
  const ask = async ({ name, number }: EpochMember): Promise<ClusterReport["replicas"][number]> => {
    if (name === replica.name) return { name, figures: ownFigures(exchange), problem: null };
    if (replica.role !== "member") return { name, figures: null, problem: "only a member can ask for its figures" };
    if (!replica.peers.linked.includes(number))
      return { name, figures: null, problem: "it has no link to this replica" };
    const figures = await memberFigures.of(number, after);
    return { name, figures: figures ?? null, problem: figures === undefined ? "it sends no figures" : null };
  };
  const replicas = await Promise.all(replica.epoch.members.map(ask));
  exchange.sendJson(200, { replicas, conditions: exchange.server.faults?.conditions ?? null });
}

export function getGraph(exchange: Exchange): void {
  exchange.sendJson(200, { rounds: exchange.server.replica.graph() });
}

export async function postFault(exchange: Exchange): Promise<void> {
  const { faults } = exchange.server;
  if (faults?.conditions === undefined) throw noSuchPath();
  const { fault, member } = await exchange.json(faultRequest);
  if (!faults.conditions.some(({ name }) => name === member)) throw badRequest(`the cluster has no member ${member}`);
  faults.cause(member, fault);
  exchange.sendJson(200, {});
}

export function getCommands(exchange: Exchange): void {
  const commands = [...exchange.server.replica.commands.values()].map(
    ({ flags, name, summary, syntax }): CommandSummary => ({ name, syntax, summary, isWrite: flags.includes("write") }),
  );
  const tunnels = exchange.server.servers.flatMap(({ name, tunnel }) => (tunnel ? [[name, tunnel.commands]] : []));
  exchange.sendJson(200, { commands, tunnels: Object.fromEntries(tunnels) } satisfies CommandList);
}

function ownFigures(exchange: Exchange): FiguresReport {
  const figures = exchange.server.instruments.figures(exchange.queryWhole("after", 0) ?? 0);
  if (figures === undefined)
    throw problem(
      "NOQUORUM",
      "the replica is still starting, or belongs to a cluster in one process, which has no figures",
    );
  return figures;
}
