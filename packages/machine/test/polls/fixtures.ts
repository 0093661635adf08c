// Fixtures that the tests of votes share.
import { createPrivateKey, createPublicKey, sign } from "node:crypto";
import { type DriveOptions, Driver } from "@quorate/test-kit/driver";
import type { Reply } from "../../src/base/reply.ts";
import { ballotMessage } from "../../src/features/votes/signature.ts";

const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";
const PKCS8_PREFIX = "302e020100300506032b657004220420";

export class VoteDriver extends Driver {
  /** Runs a command line as a user. */
  as(user: string, line: string): string {
    this.user = user;
    try {
      return this.cli(line);
    } finally {
      this.user = "";
    }
  }

  /** Returns one field of the reply to `VOTE.GET`, as text. */
  field(id: number, name: string): string | undefined {
    const vote = this.query(["VOTE.GET", String(id)]) as Reply;
    const entries = vote.kind === "map" ? vote.entries : [];
    const value = entries.find(([key]) => key.kind === "bulk" && key.value === name)?.[1];
    return value !== undefined && "value" in value ? String(value.value) : undefined;
  }

  pass(ms: number): void {
    this.time += ms;
    this.commit([]);
  }
}

/**
 * Returns a test driver for a state machine with several users and the key `precious`. `root` is an administrator. The other
 * users may read and write, but may not run FLUSHALL.
 */
export function withUsers(options: DriveOptions = {}): VoteDriver {
  const driver = new VoteDriver(options);
  driver.cli(`USER.SET root HASH ${HASH} +@all`);
  for (const name of ["ann", "bob", "cy", "eve"]) driver.cli(`USER.SET ${name} +@read +@write +@scripting -@dangerous`);
  driver.cli("SET precious 1");
  return driver;
}

/**
 * A voter's Ed25519 key. It signs with OpenSSL, so that the machine's signature library is tested against another implementation.
 */
export class Key {
  readonly voter: string;
  readonly #privateKey;

  constructor(seed: number) {
    const key = Buffer.concat([Buffer.from(PKCS8_PREFIX, "hex"), Buffer.alloc(32, seed)]);
    this.#privateKey = createPrivateKey({ key, format: "der", type: "pkcs8" });
    const { x } = createPublicKey(this.#privateKey).export({ format: "jwk" });
    this.voter = `key:${Buffer.from(x!, "base64url").toString("hex")}`;
  }

  sign(driver: VoteDriver, id: number, value: string): string {
    const message = ballotMessage(driver.field(id, "genesis")!, driver.field(id, "digest")!, this.voter, value);
    return sign(null, message, this.#privateKey).toString("hex");
  }

  /** Returns the `VOTE.CAST` command line that casts a ballot with `value` in the vote `id`, signed with this key. */
  ballot(driver: VoteDriver, id: number, value: string): string {
    return `VOTE.CAST ${id} ${this.voter} ${value} SIGNATURE ${this.sign(driver, id, value)}`;
  }
}
