// `MedianOracle` with five reporters, of which one may be false.
import { encodeAbi, fromBigInt, fromHex, hashSignature, keccak, Signer, toHex } from "@quorate/evm";
import * as fc from "fast-check";
import { beforeEach, expect, it } from "vitest";
import { artifactOf } from "../../../contracts/compile.ts";
import { CHAIN_ID, word } from "../../wallet.ts";
import { StakeDriver } from "../stake/driver.ts";
import { Contract } from "./contract.ts";

const MAX_AGE = 60;
const CURVE_ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
const signers = [1n, 2n, 3n, 4n, 5n, 6n].map((secret) => new Signer(fromBigInt(secret)));
const [stranger, ...reporters] = signers.toSorted((a, b) => (a.address < b.address ? -1 : 1)) as [Signer, ...Signer[]];
let driver: StakeDriver;
let oracle: Contract;

const deploy = (given: readonly Signer[], faults: number) =>
  Contract.deploy(
    driver,
    artifactOf("MedianOracle"),
    "(address[],uint256,uint256)",
    given.map(({ address }) => address),
    faults,
    MAX_AGE,
  );

beforeEach(() => {
  driver = new StakeDriver();
  oracle = deploy(reporters, 1);
});

const hashOf = (type: string, ...fields: (bigint | number | string)[]): string =>
  toHex(keccak(encodeAbi(`(${["bytes32", ...fields.map(() => "uint256")]})`, [hashSignature(type), ...fields])));

function report(signer: Signer, price: bigint, { age = 0, chainId = CHAIN_ID, to = oracle.address } = {}) {
  const time = Math.floor(driver.time / 1000) - age;
  const domainType = "EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)";
  const domain = hashOf(domainType, hashSignature("MedianOracle"), hashSignature("1"), chainId, to);
  const message = hashOf("Report(uint64 round,uint128 price,uint64 time)", oracle.view("round()") + 1n, price, time);
  return [price, time, signer.sign(keccak(fromHex(`0x1901${domain.slice(2)}${message.slice(2)}`)))];
}

const submit = (...reports: ReturnType<typeof report>[]) => oracle.call("submit((uint128,uint64,bytes)[])", [reports]);

it("one false reporter cannot move the price outside the honest range", async () => {
  const lies = fc.constantFrom(1n, 150n, 2n ** 128n - 1n);
  const prices = fc.array(fc.bigInt(100n, 200n), { minLength: 2, maxLength: 4 });
  await fc.assert(
    fc.property(prices, lies, fc.nat(4), (honest, lie, place) => {
      const all = honest.toSpliced(place, 0, lie);
      expect(submit(...all.map((price, at) => report(reporters[at]!, price)))).toBe("ok");
      const price = oracle.view("latestAnswer()");
      expect(honest.some((each) => each <= price) && honest.some((each) => each >= price)).toBe(true);
    }),
    { numRuns: 30 },
  );
});

it("the oracle refuses too few, repeated, foreign, altered and old reports", () => {
  const [a, b, c] = reporters.map((reporter) => report(reporter, 100n)) as [never, never, never];
  const third = (changes: Parameters<typeof report>[2]) => submit(a, b, report(reporters[2]!, 100n, changes));
  expect(submit(a, b)).toBe("TooFewReports");
  expect(submit(a, b, b)).toBe("RepeatedOrUnsorted");
  expect(submit(a, b, a)).toBe("RepeatedOrUnsorted");
  expect(submit(report(stranger, 100n), a, b)).toBe("UnknownReporter");
  expect(submit(a, b, report(reporters[2]!, 100n).with(0, 101n))).toBe("UnknownReporter");
  expect([third({ chainId: 1 }), third({ to: stranger.address })]).toEqual(["UnknownReporter", "UnknownReporter"]);
  expect([third({ age: MAX_AGE + 1 }), third({ age: -31 })]).toEqual(["InvalidReport", "InvalidReport"]);
  expect(submit(a, b, report(reporters[2]!, 0n))).toBe("InvalidReport");
  expect(oracle.call("latestAnswer()")).toBe("StalePrice");
  expect([submit(a, b, c), submit(a, b, c)]).toEqual(["ok", "UnknownReporter"]);
  driver.time += 1000 * MAX_AGE;
  expect(oracle.view("latestAnswer()")).toBe(100n);
  driver.time += 1000;
  expect(oracle.call("latestAnswer()")).toBe("StalePrice");
  expect(() => deploy(reporters.slice(0, 4), 2)).toThrow("InvalidReporters");
  expect(() => deploy([stranger, stranger, stranger], 1)).toThrow("InvalidReporters");
});

it("the oracle refuses a mirrored or empty signature", () => {
  const first = report(reporters[0]!, 100n);
  const second = report(reporters[1]!, 100n);
  const third = report(reporters[2]!, 100n);
  // With the negated `s` and the other `v`, `ecrecover` returns the same signer.
  const signature = String(first[2]);
  const s = word(CURVE_ORDER - BigInt(`0x${signature.slice(66, 130)}`)).slice(2);
  const mirrored = first.with(2, `0x${signature.slice(2, 66)}${s}${signature.endsWith("1b") ? "1c" : "1b"}`);
  expect(submit(first, mirrored, second)).toBe("UnknownReporter");
  expect(submit(first.with(2, "0x"), second, third)).toBe("UnknownReporter");
  expect(submit(first, second, third)).toBe("ok");
});

it("a false reporter can keep an honest price in use for twice the age limit, and no longer", () => {
  const old = report(reporters[0]!, 100n, { age: MAX_AGE });
  const fresh = report(reporters[1]!, 50n);
  expect(submit(old, fresh, report(reporters[2]!, 100n))).toBe("ok");
  driver.time += 1000 * MAX_AGE;
  expect(oracle.view("latestAnswer()")).toBe(100n);
  driver.time += 1000;
  expect(oracle.call("latestAnswer()")).toBe("StalePrice");
});
