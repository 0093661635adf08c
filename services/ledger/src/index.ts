// The ledger service. A replica loads the EVM only if the genesis has a ledger.
import type { Service } from "@quorate/server";
import { DEVELOPMENT_LEDGER, type LedgerGenesis, readSettings, stakeIn } from "./genesis.ts";
import { absentLedger } from "./module/commands.ts";

export { DEVELOPMENT_LEDGER, DEVELOPMENT_MNEMONIC, developmentStake, type LedgerGenesis } from "./genesis.ts";

/** Adds the CREATE2 deployer and Multicall3 to the genesis data of a ledger. */
export async function withStandardContracts(data: unknown): Promise<object> {
  const { standardContracts } = await import("./artifacts.ts");
  const { allocations } = (data ?? {}) as Partial<LedgerGenesis>;
  return { ...(data as object), allocations: { ...standardContracts(), ...allocations } };
}

export const ledgerService: Service<"ledger"> = {
  name: "ledger",
  module: absentLedger,
  genesis: {
    example: DEVELOPMENT_LEDGER,
    check: readSettings,
    async complete(data, initialMembers) {
      const stake = stakeIn(data);
      if (stake === undefined) return data;
      const { completeStake } = await import("./stake/complete.ts");
      return { ...(data as object), stake: completeStake(stake, initialMembers) };
    },
    async loadModule(data) {
      const [{ createLedgerModule }, { nativeRecover }, { earlyRecovery }] = await Promise.all([
        import("./module/index.ts"),
        import("./recover.ts"),
        import("./early-recovery.ts"),
      ]);
      return createLedgerModule(readSettings(data), earlyRecovery?.recover ?? nativeRecover());
    },
  },
  async start(host) {
    const data = host.replica.genesis.services?.["ledger"];
    if (data === undefined) return;
    const { earlyRecovery } = await import("./early-recovery.ts");
    if (earlyRecovery !== undefined) host.replica.onBlock?.((commands) => earlyRecovery.expect(commands));
    if (stakeIn(data) !== undefined) (await import("./stake/validator.ts")).startValidator(host);
  },
  async routes(host) {
    if (host.replica.genesis.services?.["ledger"] === undefined)
      return [{ path: "/eth", why: "this cluster has no ledger; create a cluster with --ledger" }];
    const { createRpcRoute } = await import("./rpc/route.ts");
    return [createRpcRoute(host)];
  },
};
