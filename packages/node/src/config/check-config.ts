// Checks that concern several settings at once.
import { isAbsolute, relative } from "node:path";
import { MEMBERS_MAX } from "@quorate/core";
import { type Address, isLoopback, printAddress } from "@quorate/server";
import type { JoinConfig } from "./join-config.ts";
import type { ConfigProblem } from "./problem.ts";
import type { ReplicaConfig } from "./replica-config.ts";
import { isMemberName } from "./settings.ts";

/**
 * Returns the problems of a configuration that involve several settings. `where` returns the place, such as a file or a flag,
 * from which a setting has its value.
 */
export function checkConfig(config: ReplicaConfig, where: (key: string) => string): readonly ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  const report = (key: string, what: string) => void problems.push({ key, where: where(key), what });
  for (const [name, { listen, tls }] of config.servers) {
    if (tls !== undefined && (tls.certificate === "") !== (tls.key === "")) {
      const [given, missing] = tls.key === "" ? ["certificate", "key"] : ["key", "certificate"];
      report(`${name}.tls.${given}`, `${name}.tls.${missing} is missing: set both, or neither`);
    }
    if (tls?.certificate === "" && tls.key === "")
      report(`${name}.tls.ca`, `client certificates need TLS: set ${name}.tls.certificate and ${name}.tls.key`);
    if (isLoopback(listen.host) || config.insecure) continue;
    const remedies = [
      ...(tls === undefined ? [`set ${name}.tls.certificate and ${name}.tls.key`] : []),
      ...(config.access === "open" ? ["set access to users"] : []),
    ];
    if (remedies.length === 0) continue;
    const lacks = [...(tls === undefined ? ["TLS"] : []), ...(config.access === "open" ? ["users"] : [])];
    report(
      `${name}.listen`,
      `other machines could reach ${printAddress(listen)} without ${lacks.join(" and ")}: ${remedies.join(" and ")}; or listen on 127.0.0.1; or set insecure`,
    );
  }
  const listeners = [
    ["peers.listen", config.peers.listen],
    ...[...config.servers].map(([name, { listen }]) => [`${name}.listen`, listen] as const),
  ] as const;
  for (const [index, [key, address]] of listeners.entries()) {
    const earlier = listeners.slice(0, index).find(([, other]) => collide(address, other));
    if (earlier !== undefined)
      report(key, `${printAddress(address)} is the port of ${earlier[0]}; choose another port`);
  }
  if (config.join !== undefined) checkJoinConfig(config.member, config.join, report);
  const [source, second] = config.encryption;
  if (second !== undefined)
    report(`encryption.${second.kind}`, `encryption.${source!.kind} is set too; keep one of them`);
  const secrets = { key: config.key, ...(source?.kind === "file" && { "encryption.file": source.value }) };
  for (const [key, file] of Object.entries(secrets)) {
    const path = relative(config.data, file);
    if (path === "" || !(path.startsWith("..") || isAbsolute(path)))
      report(key, `${file} is inside the data directory; move it, so that copies of the data do not contain it`);
  }
  return problems;
}

function checkJoinConfig(member: string, join: JoinConfig, report: (key: string, what: string) => void): void {
  const { address, admin, members, monitor, secret } = join;
  if (secret === "") report("join.secret", "missing; name a file with the output of openssl rand -hex 32");
  if (members.size === 0 || members.size > MEMBERS_MAX)
    report("join.members", `name 1 to ${MEMBERS_MAX} replicas, as in a=10.0.0.1:9001,b=10.0.0.2:9001,c=10.0.0.3:9001`);
  else if (address.port === 0)
    report("join.address", `missing; ${member} is not an initial member, so name its address for the other members`);
  for (const name of new Set([member, ...members.keys()]))
    if (!isMemberName(name))
      report(
        name === member ? "member" : "join.members",
        `${JSON.stringify(name)} is not a name; use up to 63 letters, digits, dots, hyphens or underscores`,
      );
  if (monitor !== undefined && admin === undefined)
    report("join.monitor", "a cluster with users needs an administrator; set join.admin too");
}

function collide(one: Address, other: Address): boolean {
  if (one.port === 0 || one.port !== other.port) return false;
  return one.host === other.host || isWildcard(one.host) || isWildcard(other.host);
}

function isWildcard(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}
