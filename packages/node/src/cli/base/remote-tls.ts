// TLS for the verbs that talk to a replica: a private authority, and sign-in by a client certificate.
import { readFileSync } from "node:fs";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { authorityProblem, certificateProblem, fetchWith } from "@quorate/server";
import { UsageError } from "./exit-code.ts";
import type { Context } from "./io.ts";

export interface RemoteTlsOptions {
  readonly cacert?: string | undefined;
  readonly cert?: string | undefined;
  readonly certKey?: string | undefined;
}

/** Adds the TLS options, such as `--cacert`, to each subcommand that signs in at a replica. */
export function addTlsOptions(command: CommandUnknownOpts): void {
  for (const verb of command.commands) addTlsOptions(verb);
  if (!["--url", "--token"].every((flag) => command.options.some(({ long }) => long === flag))) return;
  command.option("--cacert <file>", "authority of the replica's certificate (QUORATE_CACERT)");
  command.option("--cert <file>", "client certificate that signs in (QUORATE_CERT)");
  command.option("--cert-key <file>", "its private key (QUORATE_CERT_KEY; default: in the file of --cert)");
}

/**
 * Returns a `fetch` that uses the authority and the client certificate that the flags or the environment name. If they name no
 * files, it returns the global `fetch`.
 */
export function fetchFor(options: RemoteTlsOptions, env: Context["env"]): typeof fetch {
  const ca = read("--cacert", options.cacert ?? env["QUORATE_CACERT"]);
  const cert = read("--cert", options.cert ?? env["QUORATE_CERT"]);
  const key = read("--cert-key", options.certKey ?? env["QUORATE_CERT_KEY"]) ?? cert;
  if (ca !== undefined && authorityProblem(ca) !== undefined)
    throw new UsageError("--cacert is not a PEM certificate; name the ca.crt of the cluster");
  if (key === undefined) return ca === undefined ? fetch : fetchWith({ ca });
  const problem = cert === undefined ? "no certificate" : certificateProblem({ cert, key });
  if (problem !== undefined)
    throw new UsageError(`--cert and --cert-key need a certificate and its private key, both in PEM (${problem})`);
  return fetchWith({ ca, cert, key });
}

function read(flag: string, path: string | undefined): string | undefined {
  try {
    return path ? readFileSync(path, "utf8") : undefined;
  } catch (error) {
    throw new UsageError(`${flag}: ${path} cannot be read (${(error as NodeJS.ErrnoException).code}); check the path`);
  }
}

/** Returns advice for a TLS error code with which a replica's certificate was refused, or undefined for other codes. */
export function certificateRemedy(code: string): string | undefined {
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") return "use a name that its certificate has";
  if (code === "CERT_HAS_EXPIRED" || code === "CERT_NOT_YET_VALID") return "check the clock, or renew its certificate";
  const isUnknown = /^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|SELF_SIGNED_CERT|^CERT_SIGNATURE_FAILURE$/.test(code);
  return isUnknown ? "name the authority of its certificate with --cacert" : undefined;
}
