// Sessions bound to a client's key, with real Ed25519 signatures. A replica can only apply a signed command unchanged, in its
// session, and once.
import { generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import { type Command, type CommandGroup, encodeCommand } from "@quorate/core";
import { createMachine, type Machine, MemoryStore, type Reply } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { clusterOf } from "@quorate/test-kit/driver";
import { beforeEach, describe, expect, it } from "vitest";
import { verifySignature } from "../../src/crypto/node-crypto.ts";

interface ClientKey {
  readonly privateKey: KeyObject;
  /** The 32-byte Ed25519 public key, as `SESSION.OPEN KEY` takes it. */
  readonly publicKey: Uint8Array;
}

function newKey(): ClientKey {
  const { privateKey, publicKey } = generateKeyPairSync("ed25519");
  const { x } = publicKey.export({ format: "jwk" });
  return { privateKey, publicKey: Buffer.from(x!, "base64url") };
}

const alice = newKey();
const mallory = newKey();
const bytes = (...words: (string | Uint8Array)[]): Uint8Array[] =>
  words.map((word) => (typeof word === "string" ? Buffer.from(word) : word));

const signed = (command: Command, key: ClientKey): Command => ({
  ...command,
  clientSignature: sign(null, encodeCommand({ ...command, clientSignature: undefined }), key.privateKey),
});

describe("a session bound to an Ed25519 key", () => {
  let machine: Machine;
  let session: string;

  beforeEach(() => {
    machine = createMachine({
      modules: [redisModule],
      store: new MemoryStore(),
      cluster: { ...clusterOf(1), verify: verifySignature },
    });
    session = open(alice);
  });

  function apply(...commands: Command[]): readonly Reply[] {
    const group: CommandGroup = { author: 0, timestamp: 1000, payload: commands.map(encodeCommand) };
    return machine.apply({ index: machine.index + 1, time: 1000, chainDigest: "" }, [group]).replies[0]!;
  }

  function unsigned(...words: (string | Uint8Array)[]): Command {
    return { words: bytes(...words), notAfter: 5000, session: undefined, user: "", clientSignature: undefined };
  }

  function open(key: ClientKey): string {
    const [reply] = apply(unsigned("SESSION.OPEN", "KEY", key.publicKey));
    if (reply?.kind !== "bulk") throw new Error(JSON.stringify(reply));
    return reply.value;
  }

  function numbered(sequence: number, id = session): Command {
    return { ...unsigned("INCR", "n"), session: { id, sequence, acknowledgedUpTo: 0 }, user: "ann" };
  }

  const count = (): Reply => {
    const answer = machine.query(bytes("GET", "n"), 1000);
    return "reply" in answer ? answer.reply : { kind: "null" };
  };

  const refused = expect.objectContaining({ kind: "error", text: expect.stringMatching(/^NOPERM/) as string });

  it("applies a signed command once, even if it is sent several times", () => {
    const command = signed(numbered(1), alice);
    expect(apply(command, command)).toEqual([
      { kind: "integer", value: 1 },
      { kind: "integer", value: 1 },
    ]);
    expect(apply(command)).toEqual([{ kind: "integer", value: 1 }]);
    expect(count()).toEqual({ kind: "bulk", value: "1" });
  });

  it("refuses commands without a signature, or with the signature of another key", () => {
    expect(apply(numbered(1))).toEqual([refused]);
    expect(apply(signed(numbered(1), mallory))).toEqual([refused]);
    expect(apply({ ...numbered(1), clientSignature: new Uint8Array(64) })).toEqual([refused]);
    expect(count()).toEqual({ kind: "null" });
  });

  it("refuses a signed command with any change", () => {
    const command = signed(numbered(1), alice);
    const { session: numbering } = command;
    for (const changed of [
      { ...command, words: bytes("INCR", "m") },
      { ...command, words: bytes("INCR", "n", "") },
      { ...command, notAfter: 9000 },
      { ...command, user: "root" },
      { ...command, session: { ...numbering!, sequence: 2 } },
      { ...command, session: { ...numbering!, acknowledgedUpTo: 1 } },
    ])
      expect(apply(changed)).toEqual([refused]);
    expect(apply(command)).toEqual([{ kind: "integer", value: 1 }]);
  });

  it("refuses a signed command in another session", () => {
    const command = signed(numbered(1), alice);
    const second = open(alice);
    const foreign = open(mallory);
    for (const id of [second, foreign]) {
      expect(apply({ ...command, session: { ...command.session!, id } })).toEqual([refused]);
    }
    expect(apply(signed(numbered(1, second), alice))).toEqual([{ kind: "integer", value: 1 }]);
    expect(apply(signed(numbered(1, foreign), alice))).toEqual([refused]);
    expect(count()).toEqual({ kind: "bulk", value: "1" });
  });

  it("rejects a signed command after its expiry", () => {
    const command = signed({ ...numbered(1), notAfter: 500 }, alice);
    expect(apply(command)).toMatchObject([{ kind: "error", text: expect.stringMatching(/^REJECTED/) as string }]);
    expect(apply(signed({ ...numbered(1), notAfter: 9000 }, alice))).toMatchObject([{ kind: "error" }]);
    expect(count()).toEqual({ kind: "null" });
  });

  it("cannot be opened with a key of another size, or of small order", () => {
    for (const size of [0, 31, 33])
      expect(() => open({ ...mallory, publicKey: new Uint8Array(size) })).toThrow(/32 bytes/);
    expect(() => open({ ...mallory, publicKey: new Uint8Array(32) })).toThrow(/small order/);
  });

  it("refuses every command if its key is no point of the curve", () => {
    const id = open({ ...mallory, publicKey: new Uint8Array(32).with(0, 2) });
    for (const key of [alice, mallory]) expect(apply(signed(numbered(1, id), key))).toEqual([refused]);
  });
});
