// A certificate authority for the servers and clients of a cluster. Keys are P-256, because browsers accept no Ed25519.
// A certificate is for servers or for clients, never both: the key of a server must not sign in as a user.
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from "node:crypto";
import { isIP } from "node:net";
import { AsnConvert, OctetString } from "@peculiar/asn1-schema";
import * as x509 from "@peculiar/asn1-x509";
import { ConfigurationError } from "@quorate/core";
import { commonName, signedCertificate } from "./certificate.ts";

/** A certificate and its private key, as PEM. */
export interface Certified {
  readonly cert: string;
  readonly key: string;
}

export type Subject =
  { readonly kind: "server"; readonly hosts: readonly string[] } | { readonly kind: "client"; readonly user: string };

interface Issuer {
  readonly name: x509.Name;
  readonly privateKey: KeyObject;
  readonly keyId: ArrayBuffer | undefined;
}

const ECDSA_WITH_SHA256 = "1.2.840.10045.4.3.2";
const DAY_MS = 86_400_000;
const NAME_CHARACTERS_MAX = 64;

export function makeAuthority(name: string, days: number): Certified {
  const { cRLSign, keyCertSign } = x509.KeyUsageFlags;
  return certify(commonName(name), days, undefined, [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: true, pathLenConstraint: 0 }), true),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(keyCertSign | cRLSign), true),
  ]);
}

/**
 * Issues a server or client certificate with a new private key. Throws a `ConfigurationError` if the authority cannot issue
 * certificates.
 */
export function issueCertificate(authority: Certified, subject: Subject, days: number): Certified {
  const purpose = subject.kind === "server" ? x509.id_kp_serverAuth : x509.id_kp_clientAuth;
  const extensions = [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: false }), true),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.digitalSignature), true),
    extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage([purpose])),
  ];
  if (subject.kind === "client") return certify(commonName(subject.user), days, issuerOf(authority), extensions);
  const names = subject.hosts.map((host) => new x509.GeneralName(isIP(host) ? { iPAddress: host } : { dNSName: host }));
  extensions.push(extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names)));
  const name = `Quorate server ${subject.hosts[0]}`.slice(0, NAME_CHARACTERS_MAX);
  return certify(commonName(name), days, issuerOf(authority), extensions);
}

function issuerOf({ cert, key }: Certified): Issuer {
  const refusal = (what: string) =>
    new ConfigurationError(`the authority ${what}`, ["use the ca.crt and ca.key that quorate init --secure wrote"]);
  let certificate: X509Certificate;
  let privateKey: KeyObject;
  try {
    [certificate, privateKey] = [new X509Certificate(cert), createPrivateKey(key)];
  } catch {
    throw refusal("is not a PEM certificate with a private key");
  }
  if (!certificate.ca || !certificate.checkPrivateKey(privateKey)) throw refusal("does not belong to its key");
  if (privateKey.asymmetricKeyType !== "ec") throw refusal("has no ECDSA key");
  if (Date.parse(certificate.validTo) < Date.now()) throw refusal(`has expired on ${certificate.validTo}`);
  const { extensions, subject } = AsnConvert.parse(certificate.raw, x509.Certificate).tbsCertificate;
  const id = extensions?.find(({ extnID }) => extnID === x509.id_ce_subjectKeyIdentifier);
  return { name: subject, privateKey, keyId: id && AsnConvert.parse(id.extnValue, x509.SubjectKeyIdentifier).buffer };
}

/** Generates a key pair and a certificate for it. Without an issuer, the certificate is self-signed. */
function certify(subject: x509.Name, days: number, issuer: Issuer | undefined, own: x509.Extension[]): Certified {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const publicKey = createPublicKey(privateKey).export({ type: "spki", format: "der" });
  const keyId = Uint8Array.from(createHash("sha256").update(publicKey).digest().subarray(0, 20));
  const extensions = [...own, extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyId))];
  if (issuer?.keyId !== undefined) {
    const keyIdentifier = new x509.KeyIdentifier(issuer.keyId);
    extensions.push(extension(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier })));
  }
  const content = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The first byte keeps the number positive and its encoding minimal.
    serialNumber: Uint8Array.of(1, ...randomBytes(16)).buffer,
    signature: new x509.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 }),
    issuer: issuer?.name ?? subject,
    subject,
    // The clocks of other machines may be behind.
    validity: new x509.Validity({ notBefore: inDays(-1), notAfter: inDays(days) }),
    subjectPublicKeyInfo: AsnConvert.parse(publicKey, x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions(extensions),
  });
  return {
    cert: signedCertificate(content, (bytes) => sign("sha256", bytes, issuer?.privateKey ?? privateKey)),
    key: privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
  };
}

/** Returns the date that is `days` from now, in whole seconds, because X.509 allows no fractions of a second. */
const inDays = (days: number): Date => new Date(Math.floor((Date.now() + days * DAY_MS) / 1000) * 1000);

function extension(extnID: string, value: object, critical = false): x509.Extension {
  return new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
}
