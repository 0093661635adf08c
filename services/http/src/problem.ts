// Errors over HTTP: problem documents (RFC 9457), and the log of refused requests.
//
// One table maps error codes to statuses, so an error has the same status on every route.
import type { Answer, Problem } from "@quorate/client/api";
import { countRefusals, type Instruments, type Logger } from "@quorate/server";

export class HttpProblem extends Error {
  override readonly name: string = "HttpProblem";
  readonly problem: Problem;
  readonly headers: Readonly<Record<string, string>>;

  constructor(problem: Problem, headers: Readonly<Record<string, string>> = {}) {
    super(problem.detail);
    this.problem = problem;
    this.headers = headers;
  }
}

interface Kind {
  readonly status: number;
  readonly slug: string;
  readonly title: string;
}

/** The HTTP status and the problem type (RFC 9457) for each error code of the HTTP server and of the state machine. */
const KINDS: Readonly<Record<string, Kind>> = {
  BADREQUEST: { status: 400, slug: "bad-request", title: "Invalid request" },
  ERR: { status: 400, slug: "bad-command", title: "Invalid command" },
  NOAUTH: { status: 401, slug: "not-signed-in", title: "Not signed in" },
  WRONGPASS: { status: 401, slug: "not-signed-in", title: "Wrong token or password" },
  NOPERM: { status: 403, slug: "not-allowed", title: "The user lacks the permission" },
  CROSSORIGIN: { status: 403, slug: "cross-origin", title: "The web page's origin is not allowed" },
  NOTFOUND: { status: 404, slug: "not-found", title: "Not found" },
  NOSESSION: { status: 404, slug: "no-session", title: "The session is unknown or has ended" },
  METHODNOTALLOWED: { status: 405, slug: "method-not-allowed", title: "Method not allowed" },
  TIMEOUT: { status: 408, slug: "request-timeout", title: "The request did not arrive in time" },
  COMPACTED: { status: 410, slug: "compacted", title: "The change log begins later" },
  GAP: { status: 409, slug: "gap", title: "The change log ends earlier" },
  PRECONDITIONFAILED: { status: 412, slug: "precondition-failed", title: "The condition does not hold" },
  TOOLARGE: { status: 413, slug: "too-large", title: "The request is too large" },
  MEDIATYPE: { status: 415, slug: "unsupported-media-type", title: "Unsupported content type" },
  MISDIRECTED: { status: 421, slug: "misdirected", title: "The Host is not a name of this replica" },
  UPGRADEREQUIRED: { status: 426, slug: "upgrade-required", title: "This path accepts only WebSockets" },
  TOOMANYREQUESTS: { status: 429, slug: "too-many-requests", title: "Too many requests at once" },
  QUOTA: { status: 429, slug: "quota", title: "The tenant has used up a quota" },
  HEADTOOLARGE: { status: 431, slug: "head-too-large", title: "The request headers are too large" },
  INTERNAL: { status: 500, slug: "internal", title: "Internal error" },
  NOQUORUM: { status: 503, slug: "no-quorum", title: "No quorum" },
  OVERLOADED: { status: 503, slug: "overloaded", title: "The replica is overloaded" },
  LOADING: { status: 503, slug: "loading", title: "The replica is starting" },
  OOM: { status: 507, slug: "no-space", title: "The disk is nearly full" },
  INDETERMINATE: { status: 504, slug: "indeterminate", title: "The outcome is unknown" },
};

/**
 * The status and title for every error code that `KINDS` lacks, such as WRONGTYPE, FENCED, and the codes of application modules.
 */
const CONFLICT: Omit<Kind, "slug"> = { status: 409, title: "The state does not allow the command" };

interface ProblemOptions {
  readonly headers?: Readonly<Record<string, string>>;
  readonly outcome?: Problem["outcome"];
  /** The HTTP status of the response, if it should differ from the usual status of the error code. */
  readonly status?: number | undefined;
  readonly ran?: true | undefined;
}

/**
 * The statuses after which clients and proxies repeat a request, or ask for a password. A command's own error never gets one,
 * because a script or a module chooses its code.
 */
const OF_SERVER: ReadonlySet<number> = new Set([401, 408, 421, 426, 429, 500, 503, 504]);

export function problem(
  code: string,
  detail: string,
  { headers = {}, outcome = "rejected", status, ran }: ProblemOptions = {},
): HttpProblem {
  const known = KINDS[code];
  const isKnown = known !== undefined && !(ran === true && OF_SERVER.has(known.status));
  const kind = isKnown ? known : { ...CONFLICT, slug: code.toLowerCase().replace(/[^a-z0-9]+/g, "-") };
  const type = `urn:quorate:problem:${kind.slug}`;
  const standardHeaders = kind.status === 503 ? { "Retry-After": "1" } : kind.status === 401 ? CHALLENGE : {};
  return new HttpProblem(
    { type, title: kind.title, status: status ?? kind.status, detail, outcome, code, ...(ran ? { ran } : {}) },
    { ...standardHeaders, ...headers },
  );
}

export function noSuchPath(why = "no such path; /openapi.json lists all paths"): HttpProblem {
  return problem("NOTFOUND", why);
}

/** The `WWW-Authenticate` header of a 401 response. `Basic` makes browsers ask for a name and password. */
const CHALLENGE = { "WWW-Authenticate": 'Basic realm="quorate", charset="UTF-8", Bearer realm="quorate"' };

export const badRequest = (detail: string): HttpProblem => problem("BADREQUEST", detail);

export const WRONG_SECRET = "invalid token, or wrong user name or password";

export function problemOf(answer: Exclude<Answer, { outcome: "committed" }>): HttpProblem {
  // The machine reports a command that does not fit into a block as ERR. In HTTP that is 413.
  const ran = answer.outcome === "rejected" ? answer.ran : undefined;
  const status = ran === undefined && /^the command is larger than/.test(answer.message) ? 413 : undefined;
  return problem(answer.code, answer.message, { outcome: answer.outcome, status, ran });
}

/** Counts and logs refused requests. */
export class RefusalLog {
  readonly #logger: Logger;
  readonly #count: (reason: string) => void;

  constructor(logger: Logger, instruments: Instruments) {
    this.#logger = logger;
    this.#count = countRefusals(instruments, "http");
  }

  /** Counts and logs a refused request. `facts` are logged and must not contain secrets, so do not pass the URL or the body. */
  add(reason: string, facts: object): void {
    this.#count(reason);
    this.#logger.warn({ server: "http", reason, ...facts }, "refused a request");
  }
}
