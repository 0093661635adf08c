// The contracts of the bridge, and the relayer, between two machines.
import { type Input, RLP } from "@ethereumjs/rlp";
import {
  type AbiValue,
  type Certificate,
  encodeAbi,
  encodeCall,
  fromBigInt,
  fromHex,
  type Hex,
  hashCommittee,
  keccak,
  type ReceiptProof,
  Signer,
  toBigInt,
  toHex,
  typed,
} from "@quorate/evm";
import { waitUntil } from "@quorate/test-kit";
import { clusterOf } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { artifactOf } from "../../../contracts/compile.ts";
import { certifiedValue, committeeValue, GATEWAY_ARGUMENTS, HAND_OVER, RENEW } from "../../../src/bridge/gateway.ts";
import { deployGateways, openGateways, presentCheckpoint, Relayer } from "../../../src/bridge/index.ts";
import { TRANSFER } from "../../../src/bridge/reconcile.ts";
import { word } from "../../wallet.ts";
import { StakeDriver, UNBONDING } from "../stake/driver.ts";
import { attesterOf, OWNER_SECRET } from "../stake/genesis.ts";
import { Contract } from "./contract.ts";
import { AWAY, addressOn, chainOf, deliver, deployEnds, HOME, OWNER, TOKEN } from "./world.ts";

const SEND = "sendMessage(bytes,bytes,bytes[])";
const REPEAT = "repeatMessage(uint256,bytes,bytes,bytes)";
const PAD = "pad(address,bytes)";
const REVIVE = "revive(uint64,bytes32,uint64)";
const TRUST_MS = 500 * UNBONDING;
const payerOf = (secret: number) => ({ signer: new Signer(fromBigInt(BigInt(secret))), gasPriceMax: 1n });

/** Sets up two chains with a bridge between them: a token on the chain `home`, and its bridged form on the chain `away`. */
async function bridge(settings: object = {}) {
  const [home, away] = [HOME, AWAY].map(
    (chainId, at) =>
      new StakeDriver({ cluster: { ...clusterOf(4, 1), id: `c${at}` }, settings: { ...settings, chainId } }),
  ) as [StakeDriver, StakeDriver];
  const chains = [chainOf(home), chainOf(away)] as const;
  const checkpoints = [
    await presentCheckpoint(chains[0], home.time),
    await presentCheckpoint(chains[1], away.time),
  ] as const;
  const addresses = await deployGateways(chains, checkpoints, payerOf(OWNER_SECRET), OWNER);
  const ends = await openGateways(chains, addresses);
  const outbox = new Contract(home, addresses[0]);
  const inbox = new Contract(away, addresses[1]);
  const { bridged, token, vault } = deployEnds(home, away, addresses, 1e6);
  const warnings: string[] = [];
  const pass = (ms: number): void => {
    for (const driver of [home, away]) driver.time = Math.max(home.time, away.time) + (driver === home ? ms : 0);
  };
  return {
    ...{ home, away, chains, checkpoints, addresses, outbox, inbox, token, vault, bridged, warnings, pass },
    light: new Contract(away, ends[1].lightClient),
    minted: () => bridged.view("totalSupply()"),
    locked: () => token.view("balanceOf(address)", "uint256", vault.address),
    /** Sends tokens from `home` to `away`, and returns the hash of the transaction. */
    transfer(amount: number): Hex {
      expect(vault.call("crosschainTransfer(bytes,uint256)", [addressOn(AWAY, OWNER), amount])).toBe("ok");
      return vault.hash;
    },
    /**
     * Bonds enough stake for the candidate `name` to win a seat on the chain `home`, and lets that chain select its next
     * committee.
     */
    seat(name: string): void {
      home.call(home.party(name).wallet, "bond(uint32)", [0], 5000);
      home.select();
      pass(0);
    },
    relayer(secret = 100, from: 0 | 1 = 0): Relayer {
      const options = { ...payerOf(secret), gas: 3_000_000, now: () => away.time };
      return new Relayer(ends[from], ends[1 - from]!, { ...options, warn: (text) => void warnings.push(text) });
    },
  };
}

const certifiedBy = (proof: ReceiptProof, changes: Partial<Certificate>): ReceiptProof => {
  return { ...proof, certificate: { ...proof.certificate, ...changes } };
};

/** Returns the hexadecimal string with one digit changed, `back` digits from its end. */
const altered = (bytes: Hex, back = 1): Hex =>
  `${bytes.slice(0, -back)}${bytes.at(-back) === "1" ? "2" : "1"}${bytes.slice(bytes.length - back + 1)}` as Hex;

describe("the gateway", () => {
  it("refuses each forged or altered proof with a named error, and delivers the true one once", async () => {
    const { away, checkpoints, home, inbox, minted, transfer, vault, outbox } = await bridge();
    const proof = home.prove(transfer(0x777));
    const { blockHash, committee, number, signatures } = proof.certificate;
    const signedFor = (domain: object, block = { number, blockHash }) =>
      home.parties
        .slice(0, 4)
        .map(({ attester }) => attester.attest({ ...home.term, ...domain }, { term: 0, ...block }));
    const outsiders = [20, 21, 22, 23].map(attesterOf);
    const ofOutsiders = outsiders.map((each) => each.attest(home.term, { term: 0, number, blockHash }));
    const later = { number: number + 1, blockHash };
    const richer = proof.receiptPath.map((node) => node.replaceAll("0777", "7777") as Hex);
    // Another gateway on the same chain has a message with the same number.
    const { chainId, cluster, committee: hash, term, time, trustSeconds } = checkpoints[1];
    const values = [home.term.cluster, [cluster, chainId, term, hash, time, trustSeconds], inbox.address, OWNER];
    const impostor = Contract.deploy(home, artifactOf("Gateway"), GATEWAY_ARGUMENTS, ...values);
    expect(impostor.call(SEND, [addressOn(AWAY, OWNER), "0x", []])).toBe("ok");
    expect(vault.call("crosschainTransfer(bytes,uint256)", [addressOn(AWAY, OWNER), 2e9])).not.toBe("ok");
    const cases: Record<string, [ReceiptProof, string]> = {
      "half of the stake": [certifiedBy(proof, { signatures: signatures.with(0, "0x").with(1, "0x") }), "NotCertified"],
      "one signer repeated": [certifiedBy(proof, { signatures: signatures.map(() => signatures[0]!) }), "NotCertified"],
      "a further signature": [certifiedBy(proof, { signatures: [...signatures, signatures[0]!] }), "NotCertified"],
      "other signers": [certifiedBy(proof, { signatures: ofOutsiders }), "NotCertified"],
      "another chain id": [certifiedBy(proof, { signatures: signedFor({ chainId: AWAY }) }), "NotCertified"],
      "another cluster": [certifiedBy(proof, { signatures: signedFor({ cluster: word(5) }) }), "NotCertified"],
      "another block": [certifiedBy(proof, { blockHash: altered(blockHash) }), "NotCertified"],
      "a block of the other chain": [{ ...proof, ...away.certify("latest") }, "NotCertified"],
      "an own committee": [
        certifiedBy(proof, {
          committee: { ...committee, attesters: outsiders.map(({ address }) => address) },
          signatures: ofOutsiders,
        }),
        "UnknownCommittee",
      ],
      "other stakes": [certifiedBy(proof, { committee: { ...committee, stakes: [9, 1, 1, 1] } }), "UnknownCommittee"],
      "an altered header": [{ ...proof, header: altered(proof.header) }, "WrongHeader"],
      "a false block number": [certifiedBy(proof, { ...later, signatures: signedFor({}, later) }), "WrongHeader"],
      "a larger amount": [{ ...proof, receiptPath: richer }, "WrongPath"],
      "another index": [{ ...proof, index: 1 }, "WrongPath"],
      "no path": [{ ...proof, receiptPath: [] }, "WrongPath"],
      "the event of another contract": [home.prove(impostor.hash), "UnknownMessage"],
      "a failed transaction": [home.prove(vault.hash), "UnknownMessage"],
    };
    for (const [name, [forged, error]] of Object.entries(cases)) expect(deliver(inbox, 1, forged), name).toBe(error);
    expect(deliver(inbox, 2, proof)).toBe("UnknownMessage");
    expect(deliver(outbox, 1, proof)).toBe("NotCertified");
    expect(minted()).toBe(0n);
    expect(deliver(inbox, 1, certifiedBy(proof, { signatures: signatures.with(0, "0x") }))).toBe("ok");
    expect(deliver(inbox, 1, proof)).toBe("AlreadyDelivered");
    expect(minted()).toBe(0x777n);
  });

  it("refuses exactly two thirds of the stake, and a message for another chain", async () => {
    const { away, checkpoints, home, outbox, token, transfer } = await bridge();
    const proof = home.prove(transfer(5));
    const { cluster, time, trustSeconds } = checkpoints[0];
    const signers = [20, 21, 22].map(attesterOf);
    const committee = { term: 0, attesters: signers.map(({ address }) => address), stakes: [666_666, 1, 333_332] };
    const checkpoint = [cluster, HOME, 0, hashCommittee({ cluster }, committee), time, trustSeconds];
    const gatewayOn = (driver: StakeDriver) =>
      Contract.deploy(
        driver,
        artifactOf("Gateway"),
        GATEWAY_ARGUMENTS,
        driver.term.cluster,
        checkpoint,
        outbox.address,
        OWNER,
      );
    const all = signers.map((each) => each.attest(home.term, { ...proof.certificate, term: 0 }));
    const gateway = gatewayOn(away);
    const more = certifiedBy(proof, { committee, signatures: all.with(2, "0x") });
    expect(deliver(gateway, 1, certifiedBy(more, { signatures: [all[0]!, "0x", "0x"] }))).toBe("NotCertified");
    // One more unit of stake suffices. The token then refuses this gateway, because it is not its own.
    expect(deliver(gateway, 1, more)).toBe("RecipientFailed");
    expect(deliver(gatewayOn(new StakeDriver({ settings: { chainId: 1339 } })), 1, more)).toBe("WrongDestination");
    expect(() => gatewayOn(home)).toThrow("SameChain");
    expect(outbox.call(SEND, [addressOn(1339, token.address), "0x", []])).toBe("WrongDestination");
  });

  it("refuses a former committee, and each committee after the expiry until the guardian names one", async () => {
    const { away, home, inbox, light, minted, pass, seat, transfer } = await bridge();
    const hash = transfer(5);
    const former = home.prove(hash);
    const oldHeader = certifiedValue(home.certify(1));
    seat("r5");
    const [handover] = home.prove(hash).handovers;
    const handOver = (next = handover!.next) =>
      light.call(HAND_OVER, [certifiedValue(handover!), committeeValue(next)]);
    expect(handOver({ ...handover!.next, stakes: [1, 1, 1, 9] })).toBe("WrongSuccessor");
    expect(light.call(RENEW, [certifiedValue(handover!)])).toBe("WrongSuccessor");
    const checkpoint = (): AbiValue[] => [
      1,
      hashCommittee(home.term, home.term.committee),
      Math.floor(away.time / 1000),
    ];
    const revive = () => light.call(REVIVE, checkpoint());
    expect(revive()).toBe("NotExpired");
    const expiresAt = light.view("expiresAt()");
    expect([light.call(RENEW, [oldHeader]), light.view("expiresAt()")]).toEqual(["ok", expiresAt]);
    pass(1000 * Number(expiresAt) - away.time);
    expect(light.call(RENEW, [oldHeader])).toBe("ok");
    pass(1000);
    expect([deliver(inbox, 1, former), handOver(), light.call(RENEW, [oldHeader])]).toEqual(Array(3).fill("Expired"));
    const data = toHex(encodeCall(REVIVE, checkpoint()));
    const { revertReason } = away.transact(away.party("r1").wallet, { to: light.address, data, chainId: AWAY });
    expect([revertReason, revive()]).toEqual([toHex(encodeCall("NotGuardian()")), "ok"]);
    expect([deliver(inbox, 1, former), handOver(), minted()]).toEqual(["UnknownCommittee", "UnknownCommittee", 0n]);
    expect([deliver(inbox, 1, home.prove(hash)), minted()]).toEqual(["ok", 5n]);
  });

  it("refuses to send ether, attributes, a large payload, or to no address", async () => {
    const { outbox } = await bridge();
    const to = addressOn(AWAY, OWNER);
    expect(outbox.call(SEND, [to, "0x", []], 1)).toBe("ValueNotSupported");
    expect(outbox.call(SEND, [to, "0x", ["0x12345678"]])).toBe("UnsupportedAttribute");
    expect(outbox.call(SEND, [to, `0x${"00".repeat(16_385)}`, []])).toBe("PayloadTooLarge");
    for (const wrong of ["0x", OWNER, `${to}00`, "0x0001000002053a00"])
      expect(outbox.call(SEND, [wrong, "0x", []])).toBe("WrongDestination");
    expect(outbox.view("sentCount()")).toBe(0n);
  });

  it("refuses to repeat a message with another sender", async () => {
    const { outbox, vault } = await bridge();
    const to = addressOn(AWAY, OWNER);
    expect(outbox.call(SEND, [to, "0x", []])).toBe("ok");
    const repeatAs = (sender: Hex) => outbox.call(REPEAT, [1, addressOn(HOME, sender), to, "0x"]);
    expect([repeatAs(vault.address), repeatAs(OWNER)]).toEqual(["UnknownMessage", "ok"]);
  });
});

it("the vault pays only for a message that its gateway delivers from the bridged token", async () => {
  const { away, bridged, home, inbox, locked, outbox, transfer, vault } = await bridge();
  expect(deliver(inbox, 1, home.prove(transfer(5)))).toBe("ok");
  const payload = toHex(encodeAbi(`(uint8,${TRANSFER})`, [0, [word(0), 7, OWNER, OWNER, 5]]));
  const direct = [word(1), addressOn(AWAY, bridged.address), payload];
  expect(vault.call("receiveMessage(bytes32,bytes,bytes)", direct)).toBe("ERC7786RecipientUnauthorizedGateway");
  expect(inbox.call(SEND, [addressOn(HOME, vault.address), payload, []])).toBe("ok");
  expect([deliver(outbox, 1, away.prove(inbox.hash)), locked()]).toEqual(["RecipientFailed", 5n]);
  expect(bridged.call("crosschainTransfer(bytes,uint256)", [addressOn(HOME, OWNER), 5])).toBe("ok");
  expect([deliver(outbox, 2, away.prove(bridged.hash)), locked()]).toEqual(["ok", 0n]);
});

describe("the relayer", () => {
  it("delivers each transfer once in both directions, beside a second relayer and across handovers", async () => {
    const { bridged, locked, minted, pass, relayer, seat, transfer, warnings } = await bridge();
    for (const amount of [1, 2, 4]) transfer(amount);
    seat("r5");
    seat("r6");
    transfer(8);
    const both = [relayer(100), relayer(101)];
    await Promise.all(both.map((each) => each.round()));
    expect([locked(), minted()]).toEqual([15n, 15n]);
    expect(both[0]!.progress).toMatchObject({ sent: 4, delivered: 4, term: 2 });
    expect(both[0]!.progress.attempts.delivered + both[1]!.progress.attempts.delivered).toBe(4);
    bridged.call("crosschainTransfer(bytes,uint256)", [addressOn(HOME, OWNER), 6]);
    transfer(16);
    pass(1000);
    const restarted = relayer(100);
    await Promise.all([restarted.round(), relayer(100, 1).round()]);
    expect(restarted.progress.attempts).toEqual({ delivered: 1, duplicate: 0, failed: 0 });
    expect([locked(), minted(), warnings]).toEqual([25n, 25n, []]);
  });

  it("repeats a refused message with growing pauses, and delivers later ones meanwhile", async () => {
    const { away, minted, outbox, pass, relayer, transfer, warnings } = await bridge();
    const recipient = Contract.deploy(away, TOKEN, "()");
    outbox.call(SEND, [addressOn(AWAY, recipient.address), `0x${"ab".repeat(16_384)}`, []]);
    transfer(3);
    const running = relayer();
    for (let at = 0; at < 8; at++, pass(250)) await running.round();
    expect(warnings.map((text) => /^message 1: .*RecipientFailed.* in (.*) s$/.exec(text)?.[1])).toEqual([
      "0.25",
      "0.5",
      "1",
      "2",
    ]);
    expect([minted(), away.rpc("eth_getTransactionCount", away.party("r1").wallet.address)]).toEqual([3n, "0x1"]);
    recipient.call("open()");
    pass(2000);
    await running.round();
    expect([recipient.view("received()"), running.progress.delivered]).toEqual([1n, 2]);
  });

  it("delivers a message whose block has left the history, after it is repeated", async () => {
    const { away, home, outbox, pass, relayer, warnings } = await bridge({ historyBytes: 20_000 });
    const recipient = Contract.deploy(away, TOKEN, "()");
    recipient.call("open()");
    const message = [addressOn(HOME, OWNER), addressOn(AWAY, recipient.address)];
    outbox.call(SEND, [message[1]!, "0x01", []]);
    for (let at = 0; at < 8; at++) home.transact(home.owner, { to: OWNER, data: `0x${"00".repeat(8000)}` });
    const running = relayer();
    await running.round();
    expect(warnings).toEqual([expect.stringContaining("message 1:")]);
    const repeat = (payload: Hex) => outbox.call(REPEAT, [1, ...message, payload]);
    expect([repeat("0x02"), repeat("0x01")]).toEqual(["UnknownMessage", "ok"]);
    pass(1000);
    await running.round();
    expect(recipient.view("received()")).toBe(1n);
  });

  it("delivers the messages after one whose receipt is too large, and that one after it is repeated", async () => {
    const { away, minted, outbox, pass, relayer, token, transfer, warnings } = await bridge();
    const recipient = Contract.deploy(away, TOKEN, "()");
    recipient.call("open()");
    const to = addressOn(AWAY, recipient.address);
    expect(token.call(PAD, [outbox.address, toHex(encodeCall(SEND, [to, "0x", []]))])).toBe("ok");
    transfer(3);
    const running = relayer();
    await running.round();
    expect([minted(), warnings]).toEqual([3n, [expect.stringMatching(/^message 1: .*call repeatMessage/)]]);
    expect(outbox.call(REPEAT, [1, addressOn(HOME, token.address), to, "0x"])).toBe("ok");
    pass(1000);
    await running.round();
    expect(recipient.view("received()")).toBe(1n);
  });

  it("delivers a message that another account tries to repeat in a large receipt", async () => {
    const { away, home, outbox, relayer, token } = await bridge();
    const recipient = Contract.deploy(away, TOKEN, "()");
    recipient.call("open()");
    const to = addressOn(AWAY, recipient.address);
    outbox.call(SEND, [to, "0x", []]);
    const padded = [outbox.address, toHex(encodeCall(REPEAT, [1, addressOn(HOME, OWNER), to, "0x"]))];
    token.call(PAD, padded);
    // With EIP-7702, the sender of a transaction runs code too.
    const { signer } = payerOf(999);
    const signed = (type: number, fields: Input[]): Input[] => {
      const bytes = fromHex(signer.sign(keccak(typed(type, RLP.encode(fields)))));
      return [...fields, bytes[64]! - 27, toBigInt(bytes.subarray(0, 32)), toBigInt(bytes.subarray(32, 64))];
    };
    const call = [HOME, 0, 0, 0, 10_000_000, signer.address, 0, encodeCall(PAD, padded), []];
    home.run("ETH.SEND", toHex(typed(4, RLP.encode(signed(4, [...call, [signed(5, [HOME, token.address, 1])]])))));
    expect(home.rpc("eth_getCode", signer.address)).toContain(token.address.slice(2));
    await relayer().round();
    expect(recipient.view("received()")).toBe(1n);
  });

  it("pays ever more rarely for a recipient that accepts the simulation, and refuses the transaction", async () => {
    const { away, chains, outbox, pass, relayer, warnings } = await bridge();
    const recipient = Contract.deploy(away, TOKEN, "()");
    recipient.call("open()");
    outbox.call(SEND, [addressOn(AWAY, recipient.address), "0x", []]);
    const { request } = chains[1];
    chains[1].request = async (method, ...rest) =>
      method === "eth_gasPrice" ? ("0x1" as never) : request(method, ...rest);
    const running = relayer();
    for (let at = 0; at < 8; at++, pass(60_000)) await running.round();
    const pauses = warnings.map((text) => /RecipientFailed.* in (.*) s$/.exec(text)?.[1]);
    expect(pauses).toEqual(["60", "120", "240", "480"]);
  });

  it.each([
    ["a replica has reported too many messages", 0, "eth_call", async () => word(1000)],
    ["the round of its second attempt has failed", 1, "eth_gasPrice", () => Promise.reject(new Error("NOQUORUM"))],
  ] as const)("delivers a message within a second after %s", async (_, side, failing, answer) => {
    const { away, chains, outbox, pass, relayer } = await bridge();
    const recipient = Contract.deploy(away, TOKEN, "()");
    const running = relayer();
    const { request } = chains[side];
    const send = () => outbox.call(SEND, [addressOn(AWAY, recipient.address), "0x", []]);
    const round = async (): Promise<void> => {
      await running.round().catch(() => undefined);
      pass(250);
    };
    if (side === 1) send();
    await round();
    chains[side].request = (method, ...rest) => {
      if (method !== failing) return request(method, ...rest);
      chains[side].request = request;
      return answer() as never;
    };
    await round();
    await round();
    if (side === 0) send();
    recipient.call("open()");
    for (let at = 0; at < 4; at++) await round();
    expect(recipient.view("received()")).toBe(1n);
  });

  it("keeps the light client of an idle ledger alive, and reports its expiry", async () => {
    const { away, home, light, pass, relayer, warnings } = await bridge();
    const running = relayer();
    while (away.time < 1_000_000 + 2 * TRUST_MS) {
      home.select();
      pass(0);
      await running.round();
    }
    expect(1000n * light.view("expiresAt()")).toBeGreaterThan(away.time + TRUST_MS / 2);
    pass(TRUST_MS + 1000);
    const stop = new AbortController();
    const ended = running.run(stop.signal);
    await waitUntil(() => warnings.length > 0, "a warning");
    stop.abort();
    await ended;
    expect(warnings[0]).toMatch(/Expired\(since \d+\); .* guardian must call revive/);
  });

  it("names the recipient that reports an error, because any contract can imitate one of a vault", async () => {
    const { away, outbox, relayer, warnings } = await bridge();
    const source = `contract Imitator { error Shortfall(uint256); fallback() external { revert Shortfall(5); } }`;
    const { address } = Contract.deploy(away, artifactOf("Imitator", source), "()");
    outbox.call(SEND, [addressOn(AWAY, address), "0x", []]);
    await relayer().round();
    expect(warnings).toEqual([expect.stringContaining(`the recipient ${address} reports Shortfall(missing 5)`)]);
  });

  it("carries a refusal back, and pays nothing for a transfer that waits for the limit", async () => {
    const { away, bridged, locked, minted, pass, relayer, transfer, warnings } = await bridge();
    bridged.call("setLimit(uint256)", [10]);
    const there = relayer();
    const back = relayer(100, 1);
    for (const amount of [11, 6, 5]) {
      transfer(amount);
      await there.round();
    }
    for (let at = 0; at < 4; at++, pass(1000)) await Promise.all([there.round(), back.round()]);
    expect([locked(), minted(), warnings[0]]).toEqual([11n, 6n, expect.stringContaining("LimitReached")]);
    expect(away.rpc("eth_getTransactionCount", away.party("r1").wallet.address)).toBe("0x2");
  });

  it("refuses gateways that are not the ends of one bridge between these clusters", async () => {
    const { addresses, chains, token } = await bridge();
    await expect(openGateways([chains[0], chains[0]], addresses)).rejects.toThrow("follows another cluster");
    await expect(openGateways(chains, [addresses[0], token.address])).rejects.toThrow(/is not linked|reverted/);
    await expect(openGateways(chains, [OWNER, OWNER])).rejects.toThrow("has no contract");
  });
});
