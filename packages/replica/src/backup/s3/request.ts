// Sends one signed request to S3, and retries it after a transient failure.
import { createHash } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { AwsV4Signer } from "aws4fetch";
import { readS3Credentials } from "./credentials.ts";
import { printS3Url, S3Error, type S3Location, type S3Options } from "./location.ts";

export interface S3Request extends S3Location {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal?: AbortSignal | undefined;
}

export interface S3Response {
  readonly headers: Headers;
  readonly body: Buffer;
}

const DEFAULT_REGION = "us-east-1";
const PAUSES_MS = [250, 1000, 4000];
/** The timeout for one attempt of a request. It is enough for a part of 16 MiB at 60 kB/s. */
const TIMEOUT_MS = 300_000;
const RESPONSE_BYTES_MAX = 32 * 1024 * 1024;
const PASSING = ["RequestTimeout", "BadDigest", "InternalError", "SlowDown"];

const REMEDIES: readonly (readonly [codes: RegExp, code: S3Error["code"], todo: string])[] = [
  [/^NoSuchBucket$/, "not-found", "create the bucket, or correct its name"],
  [/^NoSuchKey$/, "not-found", "check the name"],
  [/^(InvalidAccessKeyId|SignatureDoesNotMatch)$/, "not-allowed", "check the access key and its secret"],
  [/^(ExpiredToken|InvalidToken)$/, "not-allowed", "renew the session token"],
  [/^RequestTimeTooSkewed$/, "configuration", "set the clock of this machine"],
  [/Redirect$|^AuthorizationHeaderMalformed$/, "configuration", "set the region and the endpoint of the bucket"],
  [/^AccessDenied$/, "not-allowed", "check the access key, and that it may list, read, write and delete there"],
];

/**
 * Sends a request to S3, with retries after transient failures. Rejects with an `S3Error`, or with the abort reason of the
 * request's signal.
 */
export async function send(request: S3Request, options: S3Options): Promise<S3Response> {
  for (const pauseMs of PAUSES_MS) {
    try {
      return await sendOnce(request, options);
    } catch (error) {
      if (!(error instanceof S3Error) || error.code !== "unavailable") throw error;
    }
    await setTimeout(pauseMs, undefined, { signal: request.signal });
  }
  return await sendOnce(request, options);
}

async function sendOnce(request: S3Request, options: S3Options): Promise<S3Response> {
  const { body, method, signal } = request;
  const digest = (name: string) => createHash(name).update(body ?? "");
  const { headers, url } = await new AwsV4Signer({
    ...(await readS3Credentials(options)),
    service: "s3",
    region: options.region ?? DEFAULT_REGION,
    method,
    url: urlOf(request, options),
    headers: {
      ...request.headers,
      "x-amz-content-sha256": digest("sha256").digest("hex"),
      // Buckets with an object lock require this header.
      ...(method === "PUT" ? { "content-md5": digest("md5").digest("base64") } : {}),
    },
  }).sign();
  signal?.throwIfAborted();
  // `AbortSignal.any` would keep memory for each request as long as the caller's signal lives.
  const attempt = new AbortController();
  const abort = (): void => attempt.abort(new Error(`no answer within ${TIMEOUT_MS / 1000} s`));
  const timer = globalThis.setTimeout(abort, TIMEOUT_MS);
  signal?.addEventListener("abort", abort);
  try {
    const init = { method, headers, body: body ?? null, redirect: "manual", signal: attempt.signal } as const;
    const response = await fetch(url, init);
    const content = await readBody(response);
    // The request that completes an upload can report an error with the status 200.
    const hasFailed = !response.ok || (method === "POST" && content.includes("<Error>"));
    if (hasFailed) throw refusalOf(request, response.status, content.toString());
    return { headers: response.headers, body: content };
  } catch (error) {
    signal?.throwIfAborted();
    if (error instanceof S3Error) throw error;
    const { code, message } = ((error as Error).cause ?? error) as NodeJS.ErrnoException;
    const todo = /CERT|SIGNATURE/.test(code ?? "") ? "name its authority in NODE_EXTRA_CA_CERTS" : "check the endpoint";
    throw new S3Error("unavailable", `cannot reach ${url.origin} (${code ?? message}); ${todo}`);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}

/**
 * Builds the URL of a request. AWS prefers the bucket in the host name, but its TLS certificate covers no bucket name with a dot,
 * so such a bucket goes into the path.
 */
function urlOf({ bucket, key, query }: S3Request, { endpoint, region = DEFAULT_REGION }: S3Options): string {
  const aws = `s3.${region}.amazonaws.com`;
  const isInHost = endpoint === undefined && /^[a-z0-9-]+$/.test(bucket);
  const base = isInHost ? `https://${bucket}.${aws}` : `${new URL(endpoint ?? `https://${aws}`).origin}/${bucket}`;
  const search = String(new URLSearchParams(query)).replaceAll("+", "%20");
  return `${base}/${key.split("/").map(encodeURIComponent).join("/")}${search && `?${search}`}`;
}

async function readBody({ body, url }: Response): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body ?? []) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > RESPONSE_BYTES_MAX) throw new S3Error("failed", `${url} sends too much; check the endpoint`);
  }
  return Buffer.concat(chunks);
}

function refusalOf(request: S3Request, status: number, xml: string): S3Error {
  const [name = ""] = textsOf(xml, "Code");
  const mayPass = status >= 500 || status === 429 || PASSING.includes(name);
  const [, code, todo] = REMEDIES.find(([codes]) => codes.test(name)) ?? [
    undefined,
    mayPass ? "unavailable" : "failed",
    mayPass
      ? "try again later"
      : (textsOf(xml, "Message")[0]?.slice(0, 200) ?? "check that the endpoint is an S3 service"),
  ];
  const why = `${status} ${name.slice(0, 64)}`.trim();
  return new S3Error(code, `${request.method} ${printS3Url(request)} failed (${why}); ${todo}`);
}

const ENTITIES: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

/**
 * Returns the contents of all XML elements with this name. This simple search suffices, because the responses of S3 never nest
 * elements of the same name.
 */
export function elementsOf(xml: string, name: string): readonly string[] {
  return xml
    .split(`<${name}>`)
    .slice(1)
    .map((rest) => rest.split(`</${name}>`, 1)[0]!);
}

export function textsOf(xml: string, name: string): readonly string[] {
  const character = (whole: string, entity: string): string =>
    ENTITIES[entity] ?? (entity.startsWith("#") ? String.fromCharCode(Number(`0${entity.slice(1)}`)) : whole);
  return elementsOf(xml, name).map((text) => text.replace(/&(#?\w+);/g, character));
}
