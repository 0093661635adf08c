// The credentials of a cluster that is closed from its start: the token of the first administrator, an authority, and certificates.
// The token and the key of the authority never enter the folder of a member.
import { randomBytes } from "node:crypto";
import { isIP } from "node:net";
import { join } from "node:path";
import { type FirstUsers, toHex } from "@quorate/core";
import { type KeyPair, makeKeyPair, writeNewFile, writePrivateKey } from "@quorate/replica";
import type { Certified } from "@quorate/replica/open";
import { tokenHash } from "@quorate/server";

export const TOKEN_FILE = "admin.token";
/** In Byzantine mode, the first administrator has a key instead of a token. */
export const ADMIN_KEY_FILE = "admin.key";
/** The names of pairs of files, NAME.crt and NAME.key. Kubernetes uses the same ones. */
export const AUTHORITY_FILES = "ca";
export const SERVER_FILES = "tls";

const AUTHORITY_DAYS = 3650;
/** Apple's systems refuse server certificates that are valid for longer. */
export const CERTIFICATE_DAYS = 820;
const LOOPBACK_HOSTS = ["localhost", "127.0.0.1", "::1"];

export interface SecureOptions {
  /** The name of the first administrator. */
  readonly admin: string;
  /** Names of all replicas besides their own, such as that of a load balancer. */
  readonly hosts: readonly string[];
  /** That of an earlier cluster, which clients already trust. Default: a new one. */
  readonly authority?: Certified | undefined;
}

export interface Credentials {
  readonly users: FirstUsers;
  /** Writes the token or the key, and the authority. */
  write(directory: string): Promise<void>;
  /** Writes the certificate of a member's servers, and that of the authority. */
  writeMember(folder: string, host: string): Promise<void>;
}

/** The arguments of USER.SET. */
export const keyAdministrator = (name: string, { publicKey }: KeyPair): readonly string[] => [
  name,
  "RESET",
  "KEY",
  toHex(publicKey),
  "+@all",
];

export async function makeCredentials(options: SecureOptions, isByzantine: boolean): Promise<Credentials> {
  const { admin, hosts } = options;
  const { issueCertificate, makeAuthority } = await import("@quorate/replica/open");
  const token = randomBytes(32).toString("hex");
  const key = isByzantine ? makeKeyPair() : undefined;
  // Clients that trust several clusters find the authority by its name.
  const authority =
    options.authority ?? makeAuthority(`Quorate authority ${randomBytes(4).toString("hex")}`, AUTHORITY_DAYS);
  return {
    // A backup may have a user of this name.
    users: [key ? keyAdministrator(admin, key) : [admin, "RESET", "TOKENHASH", tokenHash(token), "+@all"]],
    async write(directory) {
      if (key) await writePrivateKey(join(directory, ADMIN_KEY_FILE), key.privateKey);
      else await writeNewFile(join(directory, TOKEN_FILE), `${token}\n`, "secret");
      await writeCertified(join(directory, AUTHORITY_FILES), authority);
    },
    async writeMember(folder, host) {
      const subject = { kind: "server", hosts: withLoopback([host, ...hosts]) } as const;
      await writeCertified(join(folder, SERVER_FILES), issueCertificate(authority, subject, CERTIFICATE_DAYS));
      await writeNewFile(join(folder, `${AUTHORITY_FILES}.crt`), authority.cert);
    },
  };
}

/** Commands and health checks on the machine of a replica use a loopback name. */
export const withLoopback = (hosts: readonly string[]): readonly string[] => [
  ...new Set([...hosts, ...LOOPBACK_HOSTS]),
];

/** Writes `${path}.crt` and `${path}.key`. Overwrites nothing. */
export async function writeCertified(path: string, { cert, key }: Certified): Promise<void> {
  await writeNewFile(`${path}.key`, key, "secret");
  await writeNewFile(`${path}.crt`, cert);
}

/** Whether a certificate can name this host. */
export function isHost(host: string): boolean {
  return (isIP(host) !== 0 && !host.includes("%")) || /^(?=.{1,253}$)[\w-]+(\.[\w-]+)*$/.test(host);
}
