// Checks the headers and the trailers of a request (RFC 9113, sections 8.1 to 8.5).
import type { Field } from "./hpack-tables.ts";

export interface RequestHead {
  readonly method: string;
  /** The path with the query. It is empty for CONNECT. */
  readonly target: string;
  /** The headers as in HTTP/1.1: `host` has the authority, and the values of a repeated name are joined. Numeric names are omitted. */
  readonly headers: Record<string, string>;
  /** The size of the decoded headers. */
  readonly bytes: number;
  /** Whether further frames of the request follow. */
  readonly hasBody: boolean;
  readonly contentLength: number | undefined;
}

const PSEUDO_NAMES = [":method", ":scheme", ":path", ":authority"];
const NAMES_OF_HTTP1 = new Set(["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"]);
const NAME = /^[!#$%&'*+.^_`|~\da-z-]+$/;
const INVALID_IN_VALUE = /[\0\n\r]|^[ \t]|[ \t]$/;
/** V8 stores such a name as an index of an array, so that two short headers can take 30 kB. */
const NUMERIC_NAME = /^\d+$/;
const LENGTH = /^\d{1,15}$/;

/** Whether a field is valid, and is no pseudo-header. */
export function isRegular([name, value]: Field): boolean {
  if (!NAME.test(name) || INVALID_IN_VALUE.test(value)) return false;
  return name === "te" ? value.toLowerCase() === "trailers" : !NAMES_OF_HTTP1.has(name);
}

/** Returns undefined if the request is malformed. */
export function readRequestHead(fields: readonly Field[], bytes: number, hasBody: boolean): RequestHead | undefined {
  const pseudoValues: (string | undefined)[] = [];
  const headers: Record<string, string> = Object.create(null);
  let hasRegular = false;
  for (const field of fields) {
    const [name, value] = field;
    if (name.startsWith(":")) {
      const at = PSEUDO_NAMES.indexOf(name);
      if (hasRegular || at < 0 || pseudoValues[at] !== undefined || INVALID_IN_VALUE.test(value)) return undefined;
      pseudoValues[at] = value;
    } else {
      if (!isRegular(field)) return undefined;
      hasRegular = true;
      if (NUMERIC_NAME.test(name)) continue;
      const earlier = headers[name];
      headers[name] = earlier === undefined ? value : `${earlier}${name === "cookie" ? ";" : ","} ${value}`;
    }
  }
  const [method, scheme, path, authority] = pseudoValues;
  const hasTarget = method === "CONNECT" ? authority && scheme === undefined && path === undefined : scheme && path;
  const length = headers["content-length"];
  if (!method || !hasTarget || (length !== undefined && !LENGTH.test(length))) return undefined;
  const contentLength = length === undefined ? undefined : Number(length);
  if (contentLength && !hasBody) return undefined;
  // As in HTTP/1.1, a request without an authority has an empty host. Only HTTP/1.0 may omit that header.
  headers["host"] = authority ?? headers["host"] ?? "";
  return { method, target: path ?? "", headers, bytes, hasBody, contentLength };
}
