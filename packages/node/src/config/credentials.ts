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
/** The file with the key of the first administrator. In Byzantine mode, that administrator has a key instead of a token. */
export const ADMIN_KEY_FILE = "admin.key";
/**
 * The base name of the certificate authority's files, NAME.crt and NAME.key. `SERVER_FILES` is the base name of a server's
 * certificate and key. Kubernetes uses the same names.
 */
export const AUTHORITY_FILES = "ca";
export const SERVER_FILES = "tls";

const AUTHORITY_DAYS = 3650;
/** The default validity of a certificate. Apple's systems refuse server certificates that are valid for longer. */
export const CERTIFICATE_DAYS = 820;
const LOOPBACK_HOSTS = ["localhost", "127.0.0.1", "::1"];

export interface SecureOptions {
  /** The name of the first administrator. */
  readonly admin: string;
  /** Additional host names for the certificates of all replicas, such as the name of a load balancer. */
  readonly hosts: readonly string[];
  /** The certificate authority of an earlier cluster, which clients already trust. Default: a new authority. */
  readonly authority?: Certified | undefined;
}

export interface Credentials {
  readonly users: FirstUsers;
  /** Writes the first administrator's token or key, and the files of the certificate authority, into `directory`. */
  write(directory: string): Promise<void>;
  /**
   * Writes the TLS certificate and key of a member's servers, and the certificate of the certificate authority, into the member's
   * folder.
   */
  writeMember(folder: string, host: string): Promise<void>;
}

/** Returns the arguments of USER.SET that create an administrator who signs with this key. */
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
    // `RESET` is needed because a backup may have a user of this name.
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

/** Adds the loopback names to the hosts of a certificate, because commands and health checks on a replica's machine use them. */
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
