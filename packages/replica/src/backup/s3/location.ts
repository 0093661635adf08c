// Names a place in S3-compatible storage.

export interface S3Location {
  readonly bucket: string;
  /** An object, or a folder: empty, or with a slash at its end. */
  readonly key: string;
}

export interface S3Options {
  /** Default: that of AWS for the region. */
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  /** A file in the format of `~/.aws/credentials`. Default: the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. */
  readonly credentials?: string | undefined;
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** Keys have only characters that need no escape in a URL or in XML. */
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

/** `unavailable` may pass by itself. */
export class S3Error extends Error {
  override readonly name: string = "S3Error";
  readonly code: "configuration" | "not-allowed" | "not-found" | "unavailable" | "failed";

  constructor(code: S3Error["code"], message: string) {
    super(message);
    this.code = code;
  }
}
