// The TLS certificate of a replica. The transport compares its key with the committee; name, dates and issuer do not matter. So
// each start makes a new self-signed certificate without an end date.

import { type KeyObject, sign, X509Certificate } from "node:crypto";
import { AsnConvert } from "@peculiar/asn1-schema";
import {
  AlgorithmIdentifier,
  AttributeTypeAndValue,
  AttributeValue,
  Certificate,
  Name,
  RelativeDistinguishedName,
  SubjectPublicKeyInfo,
  TBSCertificate,
  Validity,
  Version,
} from "@peculiar/asn1-x509";
import { PUBLIC_KEY_BYTES } from "@quorate/core";
import { publicKeyOf } from "./keys.ts";

const ED25519 = "1.3.101.112";
const COMMON_NAME = "2.5.4.3";

/** Creates a self-signed certificate for an Ed25519 key, in PEM format. */
export function makeCertificate(privateKey: KeyObject): string {
  const algorithm = new AlgorithmIdentifier({ algorithm: ED25519 });
  const name = commonName("quorate");
  const content = new TBSCertificate({
    version: Version.v3,
    serialNumber: Uint8Array.of(1).buffer,
    signature: algorithm,
    issuer: name,
    subject: name,
    // In X.509, the last second of 9999 means "no end".
    validity: new Validity({ notBefore: new Date(Date.UTC(2000, 0, 1)), notAfter: new Date("9999-12-31T23:59:59Z") }),
    subjectPublicKeyInfo: new SubjectPublicKeyInfo({
      algorithm,
      subjectPublicKey: publicKeyOf(privateKey).slice().buffer,
    }),
  });
  return signedCertificate(content, (bytes) => sign(null, bytes, privateKey));
}

export function commonName(utf8String: string): Name {
  const value = new AttributeValue({ utf8String });
  return new Name([new RelativeDistinguishedName([new AttributeTypeAndValue({ type: COMMON_NAME, value })])]);
}

/** Signs the content of a certificate with `signatureOf`, and returns the certificate in PEM format. */
export function signedCertificate(content: TBSCertificate, signatureOf: (bytes: Uint8Array) => Uint8Array): string {
  const certificate = new Certificate({
    tbsCertificate: content,
    signatureAlgorithm: content.signature,
    signatureValue: Uint8Array.from(signatureOf(new Uint8Array(AsnConvert.serialize(content)))).buffer,
  });
  return new X509Certificate(new Uint8Array(AsnConvert.serialize(certificate))).toString();
}

/** Returns the raw Ed25519 public key of a certificate, or undefined if the certificate has another kind of key. */
export function certificateKey(certificate: X509Certificate): Uint8Array | undefined {
  try {
    const { publicKey } = certificate;
    if (publicKey.asymmetricKeyType !== "ed25519") return undefined;
    const raw = publicKeyOf(publicKey);
    return raw.length === PUBLIC_KEY_BYTES ? raw : undefined;
  } catch {
    return undefined;
  }
}
