// `quorate audit`: exports the audit log, and verifies an export without a connection.
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import type { Command } from "@commander-js/extra-typings";
import { QuorateError } from "@quorate/client";
import { auditOf, verifyAudit } from "@quorate/client/audit";
import { createVerifier, type Verifier } from "@quorate/client/receipts";
import { StorageError, viaDraft } from "@quorate/replica";
import { readGenesis } from "../config/genesis-file.ts";
import { GENESIS_FILE } from "../config/new-cluster.ts";
import { EXIT, UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { JSON_HELP, text } from "./base/options.ts";
import { columns } from "./base/text.ts";
import { withRemoteOptions } from "./remote-commands.ts";
import { TRUST_HELP, withClient } from "./vote/connect.ts";

const GENESIS_HELP = "genesis of the cluster, from a source that you trust";

export function addAudit(program: Command, context: Context): void {
  const audit = program
    .command("audit")
    .description("export the audit log, or verify an export")
    .addHelpText(
      "after",
      `
An export has one line of JSON for each entry, after a receipt that a quorum has signed. See docs/audit.md.

Exit codes:
  ${EXIT.ok} the export is complete and unchanged; ${EXIT.corruption} it is not; ${EXIT.notAllowed} not allowed; ${EXIT.unavailable} no quorum

--json prints one object:
  { commit, time, epoch, trails: [{ trail, entries, trimmed }] }

Examples:
  quorate audit export march.audit --genesis ${GENESIS_FILE}
  quorate audit verify march.audit --genesis ${GENESIS_FILE}`,
    );
  withRemoteOptions(
    audit
      .command("export")
      .description("write all kept entries with their proof")
      .argument("<file>", "where to write; must not exist", text),
  )
    .option("--genesis <file>", GENESIS_HELP, text, GENESIS_FILE)
    .option("--trust-replica", TRUST_HELP)
    .option("--json", JSON_HELP)
    .action(async (file, options) => {
      if (existsSync(file)) throw new UsageError(`${file} exists; name another file`);
      const verifier = await verifierOf(options.genesis);
      const exported = await withClient(options, context, (client) => auditOf(client).export(verifier));
      await viaDraft(file, (draft) => writeFile(draft, exported, { mode: 0o600, flush: true }));
      context.stdout(await verify(file, verifier, options.json === true));
    });
  audit
    .command("verify")
    .description("check an export; needs no connection")
    .argument("<file>", "a file that quorate audit export wrote", text)
    .option("--genesis <file>", GENESIS_HELP, text, GENESIS_FILE)
    .option("--json", JSON_HELP)
    .action(async (file, { genesis, json }) =>
      context.stdout(await verify(file, await verifierOf(genesis), json === true)),
    );
}

async function verifierOf(path: string): Promise<Verifier> {
  const genesis = await readText(path, "name the genesis with --genesis");
  readGenesis(genesis, path);
  return await createVerifier(genesis);
}

function readText(path: string, todo: string): Promise<string> {
  return readFile(path, "utf8").catch((cause: unknown) => {
    throw new UsageError(`${path} cannot be read (${String(cause)}); ${todo}`, { cause });
  });
}

/** Verifies an export of the audit log in a file, and returns the text to print. */
async function verify(path: string, verifier: Verifier, isJson: boolean): Promise<string> {
  const verified = await verifyAudit(await readText(path, "check the path"), verifier).catch((error: unknown) => {
    if (!(error instanceof QuorateError)) throw error;
    throw new StorageError("corruption", `${path} is not valid for this genesis: ${error.message}`, error);
  });
  const { commit, epoch } = verified;
  const time = new Date(verified.time).toISOString();
  const trails = verified.trails.map(({ entries, trail, trimmed }) => ({ trail, entries: entries.length, trimmed }));
  if (isJson) return `${JSON.stringify({ commit, time, epoch, trails })}\n`;
  const rows = trails.map(({ entries, trail, trimmed }) => [trail, String(entries), String(trimmed)]);
  const summary = `${path} is complete up to commit ${commit}, ${time}; a quorum of epoch ${epoch} has signed it`;
  return [summary, ...columns([["trail", "entries", "trimmed"], ...rows]), ""].join("\n");
}
