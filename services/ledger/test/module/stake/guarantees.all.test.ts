// The guarantees at the start of docs/reference/stake.md: the accounts that get stake and fees, and those that bear a slash.
import { describe, expect, it } from "vitest";
import { word } from "../../wallet.ts";
import { LONGEST_LOCK, PERIOD, StakeDriver, UNBONDING } from "./driver.ts";
import { type Party, REGISTER } from "./genesis.ts";

const BURNED = "0x000000000000000000000000000000000000dead";
const MILLIONS = [1e6, 1e6, 1e6, 1e6];

class Scene extends StakeDriver {
  #addressOf = (name: string) => this.party(name).wallet.address;

  by(name: string, signature: string, values: readonly (string | number)[], value = 0): void {
    expect(this.call(this.party(name).wallet, signature, values, value), signature).toBe("ok");
  }

  delegate(holder: string, to: string, amount: number): void {
    this.by(holder, "delegate(address,uint32)", [this.#addressOf(to), 0], amount);
  }

  unbond(holder: string, from: string, amount: number): void {
    this.by(holder, "unbond(address,uint128)", [this.#addressOf(from), amount]);
  }

  gainOf(name: string, signature: string, value: string | number): bigint {
    const before = this.balance(this.#addressOf(name));
    this.by(name, signature, [value]);
    return this.balance(this.#addressOf(name)) - before;
  }

  of(holder: string, pool: string) {
    return this.position(this.#addressOf(pool), this.#addressOf(holder));
  }

  offend(...names: string[]): string {
    return this.slash(this.forge(names.map(this.attester)));
  }

  readonly attester = (name: string): Party["attester"] => this.party(name).attester;

  outlastUnbonding(): void {
    this.select();
    this.time += 1000 * UNBONDING;
  }

  stakeOf(names: readonly string[]): number {
    return this.machine.membership.members.reduce(
      (sum, { name, stake }) => sum + (names.includes(name) ? stake : 0),
      0,
    );
  }
}

describe("the stake", () => {
  it.each([false, true])("of an attacker with 7 % of the weight stays below 9 %; lottery: %s", (isLottery) => {
    const scene = new Scene({
      amounts: [1e6, 1000, 1000, 1000, 25_000, 25_000, 25_000],
      stake: { seats: 21, isLottery },
    });
    scene.select();
    expect(scene.stakeOf(["r5", "r6", "r7"])).toBeLessThan(90_000);
    expect(scene.term.alerts).toEqual([{ member: "r1", kind: "can-certify" }]);
    const [{ seatedShare, stake }] = scene.report.candidates as [(typeof scene.report.candidates)[0]];
    expect([seatedShare.toFixed(3), (stake / 1e6).toFixed(3)]).toEqual(["0.928", "0.910"]);
  });

  it("of light candidates stays small when heavy members fail in turn", () => {
    const scene = new Scene({ amounts: [...MILLIONS, 100, 100, 100], stake: { seats: 21 } });
    scene.select();
    expect(scene.term.alerts).toEqual([]);
    for (const name of ["r1", "r2"]) {
      scene.down.add(name);
      scene.select();
    }
    expect(scene.stakeOf(["r5", "r6", "r7"])).toBeLessThan(200);
    expect(scene.term.alerts).toEqual(["r3", "r4"].map((member) => ({ member, kind: "can-stop" })));
  });
});

it("a light seat does not lower the step limit of the other members", () => {
  const scene = new Scene({ amounts: [1e9, 1e9, 1e9, 1e9, 100], stake: { seats: 5 } });
  scene.select();
  const script = ["EVAL", "local n = 0 for i = 1, 4000000 do n = n + i end return 1", "0"];
  expect([0, 4].map((author) => scene.as("", author, () => scene.run(...script).kind))).toEqual(["integer", "error"]);
});

describe("fees", () => {
  const pay = (scene: Scene) => scene.transact(scene.owner, { to: BURNED, price: 1000 });

  it("go to exactly the weight that the selection of their term has counted", () => {
    const scene = new Scene({ amounts: MILLIONS });
    const fees = () => ["r1", "r7"].map((holder) => scene.of(holder, "r1").fees);
    scene.select();
    pay(scene);
    scene.openRollCall();
    scene.delegate("r7", "r1", 1e6);
    scene.settle();
    expect(fees()).toEqual([5_250_000n, 0n]);
    pay(scene);
    scene.select();
    expect(fees()).toEqual([10_500_000n, 0n]);
    // The committee still rests on these tokens.
    scene.unbond("r7", "r1", 1e6);
    pay(scene);
    scene.select();
    pay(scene);
    scene.select();
    expect(Number(scene.gainOf("r7", "claim(address)", scene.party("r1").wallet.address))).toBeCloseTo(3_150_000, -1);
    expect(fees()[1]).toBe(0n);
  });

  it("of a position with many changes take several claims", () => {
    const scene = new Scene({ amounts: MILLIONS });
    for (let at = 0; at < 101; at++, scene.time += 100) scene.delegate("r7", "r1", 1000);
    scene.select();
    pay(scene);
    scene.select();
    const claim = () => scene.gainOf("r7", "claim(address)", scene.party("r1").wallet.address);
    expect([claim(), claim() > 500_000n]).toEqual([0n, true]);
  });
});

describe("a slash", () => {
  it("burns 5 % of the tokens behind the term, also of unbonding ones, and bans the candidate", () => {
    const scene = new Scene();
    scene.delegate("r8", "r2", 1100);
    scene.select();
    const forged = scene.forge([scene.attester("r2")]);
    scene.unbond("r2", "r2", 900);
    scene.unbond("r8", "r2", 600);
    scene.select();
    expect([...scene.members, ...scene.observers]).not.toContain("r2");
    expect([scene.slash(forged), scene.slash(forged)]).toEqual(["ok", "NothingToSlash"]);
    expect(scene.enter(scene.party("r2"), 5000)).toBe("Banned");
    scene.time += 1000 * UNBONDING;
    expect(["r2", "r8"].map((name) => scene.gainOf(name, "withdraw(uint256)", 0))).toEqual([855n, 600n]);
    expect([scene.of("r8", "r2").amount, scene.balance(BURNED)]).toEqual([445n, 100n]);
  });

  it("reaches an offender that has replaced its keys, left and registered again", () => {
    const scene = new Scene();
    scene.select();
    const offender = scene.party("r1");
    const forged = scene.forge([scene.attester("r1")]);
    expect(scene.enter(offender)).toBe("ok");
    scene.select();
    scene.unbond("r1", "r1", 1000);
    scene.select();
    expect([scene.enter(offender, 100), scene.slash(forged)]).toEqual(["ok", "ok"]);
    expect([scene.balance(BURNED), scene.enter(offender, 1000)]).toEqual([50n, "Banned"]);
  });

  it("cannot be moved to another account by registering the offender's old attester", () => {
    const scene = new Scene();
    const old = scene.attester("r1");
    const { wallet } = scene.party("r7");
    const key = word(0x77);
    const forged = scene.forge([old]);
    expect(scene.enter(scene.party("r1"))).toBe("ok");
    scene.select();
    const register = (attester: Party["attester"]) => {
      const proof = attester.provePossession(scene.term, wallet.address, key);
      return scene.call(wallet, REGISTER, ["r7", [key, attester.address, "host:9001"], proof, 0, 0], 100);
    };
    expect([register(old), register(scene.attester("r7")), scene.slash(forged)]).toEqual(["KeyUsed", "ok", "ok"]);
    expect(["r1", "r7"].map((name) => scene.of(name, name).amount)).toEqual([950n, 100n]);
  });

  it("spares tokens that were released, or left before the term, or came after its selection", () => {
    const scene = new Scene({ amounts: MILLIONS });
    for (const name of ["r5", "r6"]) scene.delegate(name, "r1", 1000);
    scene.select();
    scene.unbond("r5", "r1", 1000);
    scene.outlastUnbonding();
    scene.unbond("r6", "r1", 1000);
    scene.select();
    scene.delegate("r7", "r1", 1000);
    expect(scene.offend("r1")).toBe("ok");
    expect(scene.gainOf("r5", "withdraw(uint256)", 0)).toBe(1000n);
    scene.time += 1000 * UNBONDING;
    expect(scene.gainOf("r6", "withdraw(uint256)", 0)).toBe(1000n);
    expect([scene.of("r7", "r1").amount, scene.balance(BURNED)]).toEqual([1000n, 50_000n]);
  });

  it("needs a term in which the key had a seat, and which ended less than the unbonding time ago", () => {
    const scene = new Scene();
    const [first, second] = ["r3", "r4"].map((name) => scene.forge([scene.attester(name)], 1_000_000));
    const invented = {
      ...first!.committee,
      attesters: first!.committee.attesters.with(0, scene.attester("r6").address),
    };
    expect(scene.slash(scene.forge([scene.attester("r6")], 1, invented))).toBe("NotLiable");
    for (const name of ["r3", "r4"]) scene.enter(scene.party(name));
    scene.settle();
    scene.time += 1000 * UNBONDING - 2000;
    expect(scene.slash(first!)).toBe("ok");
    scene.time += 2000;
    expect(scene.slash(second!)).toBe("NotLiable");
  });

  it("is not lowered when the offender first reports a term with less weight", () => {
    const scene = new Scene();
    const light = scene.forge([scene.attester("r1")]);
    scene.delegate("r1", "r1", 99_000);
    scene.select();
    expect([scene.slash(light), scene.balance(BURNED)]).toEqual(["ok", 50n]);
    expect([scene.offend("r1"), scene.balance(BURNED), scene.slash(light)]).toEqual(["ok", 5000n, "NothingToSlash"]);
  });

  it.each([0, 1])("is not shifted to other holders by a term with more weight; reported at place %i", (place) => {
    const scene = new Scene({ amounts: MILLIONS });
    const first = scene.forge([scene.attester("r1")]);
    scene.unbond("r1", "r1", 999_000);
    scene.delegate("r8", "r1", 2e6);
    scene.select();
    const offences = [first].toSpliced(place, 0, scene.forge([scene.attester("r1")]));
    expect(offences.map((forged) => scene.slash(forged))).toEqual(["ok", "ok"]);
    scene.time += 1000 * UNBONDING;
    expect(scene.gainOf("r1", "withdraw(uint256)", 0) + scene.of("r1", "r1").amount).toBe(950_000n);
    expect(scene.of("r8", "r1").amount).toBe(1_900_000n);
  });

  it("is not halved by a term with half of the tokens and a longer lock", () => {
    const scene = new Scene({ amounts: MILLIONS });
    const first = scene.forge([scene.attester("r1")]);
    scene.unbond("r1", "r1", 499_000);
    scene.by("r1", "lock(address,uint32)", [scene.party("r1").wallet.address, LONGEST_LOCK]);
    scene.select();
    scene.offend("r1");
    expect([scene.slash(first), scene.balance(BURNED)]).toEqual(["ok", 50_000n]);
  });

  it("for many terms takes several calls of collect, and no withdrawal comes before them", () => {
    const scene = new Scene({ amounts: MILLIONS, stake: { unbondingSeconds: 100 * PERIOD } });
    const offences = Array.from({ length: 33 }, () => {
      scene.delegate("r8", "r1", 1000);
      scene.select();
      return scene.forge([scene.attester("r1")]);
    });
    scene.unbond("r8", "r1", 33_000);
    scene.select();
    const truth = scene.certify(1);
    expect(new Set(offences.map((forged) => scene.slash(forged, truth)))).toEqual(new Set(["ok"]));
    scene.time += 100_000 * PERIOD;
    const { address } = scene.party("r1").wallet;
    const holder = scene.party("r8").wallet;
    expect(scene.call(holder, "withdraw(uint256)", [0])).toBe("CollectFirst");
    scene.by("r8", "collect(address,address)", [address, holder.address]);
    expect(scene.gainOf("r8", "withdraw(uint256)", 0)).toBe(31_350n);
  });

  it("ends the votes of the burned tokens", () => {
    const scene = new Scene();
    scene.delegate("r8", "r1", 2000);
    scene.select();
    const [pool, holder] = ["r1", "r8"].map((name) => scene.party(name).wallet.address) as [string, string];
    scene.offend("r1");
    scene.by("r2", "collect(address,address)", [pool, holder]);
    expect([pool, holder].map((each) => scene.view("getVotes(address)", "uint256", each))).toEqual([950n, 1900n]);
  });

  it("reaches each signer of a forged header whose block has left the history", () => {
    const scene = new Scene({ settings: { historyBytes: 20_000 } });
    const { blockHash } = scene.certify(1).certificate;
    for (let at = 0; at < 8; at++) scene.transact(scene.owner, { to: BURNED, data: `0x${"00".repeat(8000)}` });
    expect([scene.rpc("eth_getBlockByNumber", 1), scene.certify(1).certificate.blockHash]).toEqual([null, blockHash]);
    expect([scene.offend("r1", "r2", "r3"), scene.balance(BURNED)]).toEqual(["ok", 135n]);
  });

  it("spares a true attestation, even if an old committee or a minority certifies another hash", () => {
    const scene = new Scene();
    const honest = scene.certify(1).certificate;
    const { blockHash } = scene.forge([]);
    const ofOld = scene.certify(1, { blockHash });
    scene.delegate("r6", "r6", 500);
    scene.select();
    const { signatures } = scene.certify(1, { blockHash }).certificate;
    const ofFew = scene.certify(1, { blockHash, signatures: signatures.with(0, "0x").with(1, "0x") });
    const results = [scene.certify(1), scene.certify(2), ofOld, ofFew].map((truth) => scene.slash(honest, truth));
    expect(results).toEqual(["NoContradiction", "NoContradiction", "InvalidCertificate", "InvalidCertificate"]);
  });
});

describe("a slashed member", () => {
  it("loses its seat before the period ends, and an alert says why it stays until then", () => {
    const scene = new Scene({ amounts: MILLIONS });
    const alerts = () => scene.term.alerts.map(({ kind, member }) => `${member} ${kind}`);
    scene.select();
    const start = scene.time;
    scene.offend("r1");
    expect(alerts()).toEqual(["r1 slashed-until-selection"]);
    scene.select();
    expect(alerts()).toEqual(["r1 slashed-too-few-candidates"]);
    scene.enter(scene.party("r5"), 1e6);
    scene.select();
    expect([scene.members, alerts()]).toEqual([["r2", "r3", "r4", "r5"], []]);
    expect(scene.time - start).toBeLessThan(1000 * PERIOD);
  });

  it("loses its seat to four other members, even if some of them are leaving", () => {
    const scene = new Scene({ amounts: [...MILLIONS, 1e6], stake: { seats: 5 } });
    scene.select();
    scene.unbond("r5", "r5", 1e6);
    scene.offend("r1");
    scene.select();
    expect(scene.members).toEqual(["r2", "r3", "r4", "r5"]);
  });

  it("with a third of the stake can keep its seat, and an alert says so", () => {
    const scene = new Scene({ amounts: [3e6, ...MILLIONS] });
    scene.select();
    scene.offend("r1");
    scene.down.add("r1");
    scene.openRollCall();
    scene.settle();
    scene.tick();
    expect(scene.term.alerts.map(({ kind }) => kind)).toEqual(["can-stop", "slashed-too-few-answers"]);
  });
});
