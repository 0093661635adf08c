// `quorate certificate`: issues certificates with the authority that `quorate init --secure` made.
import { existsSync } from "node:fs";
import { mkdir, readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { type Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { USER_NAME } from "@quorate/machine";
import type { Certified, Subject } from "@quorate/replica/open";
import { validUntil } from "@quorate/server";
import {
  AUTHORITY_FILES,
  CERTIFICATE_DAYS,
  isHost,
  SERVER_FILES,
  withLoopback,
  writeCertified,
} from "../config/credentials.ts";
import { UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { list, text, wholeNumber } from "./base/options.ts";

export function hostName(input: string): string {
  if (!isHost(input)) throw new InvalidArgumentError("Give host names or IP addresses, without a port.");
  return input;
}

export function userName(input: string): string {
  if (!USER_NAME.test(input)) throw new InvalidArgumentError("Give up to 64 letters, digits and . _ @ -");
  return input;
}

export function addCertificate(program: Command, context: Context): void {
  const certificate = program
    .command("certificate")
    .description("issue a certificate for a replica or a user")
    .addHelpText(
      "after",
      `
Examples:
  quorate certificate server db4.example,10.0.0.4 --authority cluster --out d
  quorate certificate client ann --authority cluster`,
    );
  const verb = (name: string, description: string, example: string) =>
    certificate
      .command(name)
      .description(description)
      .requiredOption("--authority <dir>", "the folder with ca.crt and ca.key of quorate init --secure", text)
      .option("--out <dir>", "where to write; nothing is overwritten", text, ".")
      .option("--days <days>", "how long the certificate is valid", wholeNumber(1, 3650), CERTIFICATE_DAYS)
      .addHelpText("after", `\nExample:\n  quorate certificate ${name} ${example}`);
  verb("server", "write tls.crt and tls.key for the servers of a replica", "db4.example --authority cluster --out d")
    .argument("<hosts>", "the names and addresses that clients use, with commas", list(hostName))
    .action((hosts, options) => issue({ kind: "server", hosts: withLoopback(hosts) }, SERVER_FILES, options, context));
  verb("client", "write USER.crt and USER.key, which sign in as that user", "ann --authority cluster")
    .argument("<user>", "the name of the user", userName)
    .action((user, options) => issue({ kind: "client", user }, user, options, context));
}

export async function readAuthority(directory: string): Promise<Certified> {
  const read = (extension: string): Promise<string> => {
    const path = join(directory, `${AUTHORITY_FILES}.${extension}`);
    return readFile(path, "utf8").catch(({ code }: NodeJS.ErrnoException) => {
      throw new UsageError(`${path} cannot be read (${code}); name the --dir of quorate init --secure`);
    });
  };
  return { cert: await read("crt"), key: await read("key") };
}

async function issue(
  subject: Subject,
  name: string,
  options: { readonly authority: string; readonly out: string; readonly days: number },
  context: Context,
): Promise<void> {
  const authority = await readAuthority(options.authority);
  const cert = join(options.out, `${name}.crt`);
  const key = join(options.out, `${name}.key`);
  const found = [cert, key].find(existsSync);
  if (found !== undefined) throw new UsageError(`${found} exists; name another folder with --out`);
  const { issueCertificate } = await import("@quorate/replica/open");
  const issued = issueCertificate(authority, subject, options.days);
  await mkdir(dirname(cert), { recursive: true, mode: 0o700 });
  await writeCertified(cert.replace(/\.crt$/, ""), issued);
  context.stdout(`${cert}: valid until ${validUntil(issued)}\n${key}: keep it secret\n`);
}
