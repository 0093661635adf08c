// The `quorate` command line: parses it, runs the verb, and turns an error into a message and an exit code.
import { Command, CommanderError } from "@commander-js/extra-typings";
import { readVersion } from "@quorate/replica";
import { addArchive } from "./archive.ts";
import { addAudit } from "./audit.ts";
import { addBackup } from "./backup.ts";
import { EXIT, EXIT_MEANINGS, errorCode, exitCodeOf, UsageError } from "./base/exit-code.ts";
import type { Context, Io } from "./base/io.ts";
import { checkPlatform } from "./base/platform.ts";
import { addTlsOptions } from "./base/remote-tls.ts";
import { addS3 } from "./base/s3.ts";
import { columns } from "./base/text.ts";
import { addUserKeyOptions } from "./base/user-key.ts";
import { addBridge } from "./bridge.ts";
import { addCertificate } from "./certificate.ts";
import { addEncryption } from "./encryption.ts";
import { addForward } from "./forward.ts";
import { addImport } from "./import.ts";
import { addInit, addRestore } from "./init.ts";
import { addJoin } from "./join.ts";
import { addKey } from "./key.ts";
import { addLedger } from "./ledger.ts";
import { addLevel } from "./level.ts";
import { addLocal } from "./local.ts";
import { addMember } from "./member.ts";
import { addPlan } from "./plan.ts";
import { addProxy } from "./proxy.ts";
import { addRecover } from "./recover.ts";
import { addCall, addExplain, addStatus } from "./remote-commands.ts";
import { addSkip } from "./skip.ts";
import { addStake } from "./stake.ts";
import { addStart } from "./start.ts";
import { addVote } from "./vote.ts";

/** The verbs, under their headings in the help. */
const VERB_GROUPS = {
  "Run:": [addLocal, addPlan, addInit, addStart, addJoin, addProxy],
  "Operate:": [addStatus, addExplain, addMember, addLevel, addSkip, addKey, addCertificate, addEncryption, addAudit],
  "Data:": [addCall, addVote, addBackup, addArchive, addRestore, addRecover, addImport, addForward],
  "Ledger:": [addLedger, addStake, addBridge],
};

/** Runs the command line and resolves to the exit code. Never rejects. */
export async function runCommand(argv: readonly string[], io: Io): Promise<number> {
  const context: Context = { ...io, env: io.env ?? {}, exitCode: EXIT.ok };
  const program = createProgram(context);
  const endS3 = addS3(program, context);
  try {
    await program.parseAsync([...argv], { from: "user" });
    return context.exitCode;
  } catch (thrown) {
    if (thrown instanceof CommanderError) {
      if (thrown.exitCode === 0) return EXIT.ok;
      // Without a verb, commander has already printed the help to standard error.
      if (thrown.code === "commander.help") return EXIT.usage;
    }
    const error = thrown instanceof CommanderError ? new UsageError(usageText(thrown), { cause: thrown }) : thrown;
    const verb = program.commands.find((command) => command.name() === argv[0])?.name();
    printError(error, { io, verb, json: argv.includes("--json") });
    return exitCodeOf(error);
  } finally {
    endS3();
  }
}

/**
 * Returns Commander's message without the words that may be secrets. It keeps an unknown verb or option only if that looks like a
 * name, and only up to its value.
 */
function usageText({ message }: CommanderError): string {
  const nameIn = (word: string): string | undefined => /^(-\w|(--)?[a-z][-a-z]{0,23}(?=$|[=:]))/i.exec(word)?.[0];
  return message
    .replace(/^error: /, "")
    .replace(/(but got \d+): .*/s, "$1.")
    .replace(/^(unknown (?:command|option)) '(.*)'/s, (_, start: string, word: string) => {
      const name = nameIn(word);
      return name === undefined ? start : `${start} '${name}'`;
    });
}

export function createProgram(context: Context): Command {
  const program = new Command("quorate")
    .description(
      "A leaderless key-value store for state that you cannot afford to lose. It serves your Redis and etcd clients.",
    )
    .version(readVersion(), "--version", "print the version")
    .helpOption("-h, --help", "print this help")
    .commandsGroup("Help:")
    .helpCommand("help [verb]", "print the help of a verb")
    .configureOutput({ writeOut: context.stdout, writeErr: context.stderr, outputError: () => undefined })
    .exitOverride()
    .enablePositionalOptions()
    .addHelpText("after", () =>
      ["", "Exit codes:", ...columns(EXIT_MEANINGS.map(([code, meaning]) => [String(code), meaning]))].join("\n"),
    );
  for (const [heading, verbs] of Object.entries(VERB_GROUPS)) {
    program.commandsGroup(heading);
    for (const add of verbs) add(program, context);
  }
  for (const verb of program.commands) verb.hook("preAction", () => checkPlatform(verb.name()));
  addTlsOptions(program);
  addUserKeyOptions(program);
  return program;
}

interface ErrorOutput {
  readonly io: Io;
  readonly verb: string | undefined;
  readonly json: boolean;
}

function printError(error: unknown, { io, verb, json }: ErrorOutput): void {
  const code = errorCode(error);
  const message = error instanceof Error ? error.message : String(error);
  if (json) io.stdout(`${JSON.stringify({ error: { code: code ?? "failed", message } })}\n`);
  // An error without a code is a bug: its stack says where.
  const isBug = code === undefined && error instanceof Error;
  io.stderr(`quorate: ${isBug ? `internal error: ${error.stack ?? message}` : message}\n`);
  if (code === "usage") io.stderr(`Try: quorate ${verb === undefined ? "" : `${verb} `}--help\n`);
}
