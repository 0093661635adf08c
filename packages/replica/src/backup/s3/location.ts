// Names a place in S3-compatible storage.

export interface S3Location {
  readonly bucket: string;
  /** The key of an object or of a folder. A folder's key is empty, or ends with a slash. */
  readonly key: string;
}

export interface S3Options {
  /** The URL of the S3 service. Default: the AWS endpoint for the region. */
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  /**
   * The path of a credentials file in the format of `~/.aws/credentials`. By default, the variables AWS_ACCESS_KEY_ID and
   * AWS_SECRET_ACCESS_KEY are used.
   */
  readonly credentials?: string | undefined;
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** The pattern of an `s3://bucket/key` URL. Keys may have only characters that need no escaping in a URL or in XML. */
const URL_FORM = /^s3:\/\/([a-z0-9][a-z0-9._-]{1,62})(?:\/((?:[\w.=@-]+\/)*[\w.=@-]*))?$/;
const KEY_CHARACTERS_MAX = 800;

export function parseS3Url(text: string): S3Location | undefined {
  const [, bucket, key = ""] = URL_FORM.exec(text) ?? [];
  const isValid = key.length <= KEY_CHARACTERS_MAX && !/(^|\/)\.\.?(\/|$)/.test(key);
  return bucket !== undefined && isValid ? { bucket, key } : undefined;
}

export const printS3Url = ({ bucket, key }: S3Location): string => `s3://${bucket}/${key}`;

export function isS3Endpoint(text: string): boolean {
  return URL.canParse(text) && /^https?:\/\/[^/@?#]+\/?$/.test(text);
}

export const isS3Region = (text: string): boolean => /^[\w-]{1,64}$/.test(text);

/** The error of an S3 operation. The code `unavailable` marks a transient failure, which a retry may fix. */
export class S3Error extends Error {
  override readonly name: string = "S3Error";
  readonly code: "configuration" | "not-allowed" | "not-found" | "unavailable" | "failed";

  constructor(code: S3Error["code"], message: string) {
    super(message);
    this.code = code;
  }
}
