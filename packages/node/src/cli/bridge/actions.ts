// The actions of `quorate bridge deploy`, `quorate bridge relay` and `quorate bridge reconcile`.
import type { Address } from "@quorate/evm";
import {
  deployGateways,
  openGateways,
  type Progress,
  presentCheckpoint,
  Relayer,
  reconcile,
  resendFormer,
  type TokenTransfer,
} from "@quorate/ledger/bridge";
import { type Context, commandName } from "../base/io.ts";
import { readSigner } from "../base/ledger-remote.ts";
import { columns } from "../base/text.ts";
import { untilStopped } from "../base/until-stopped.ts";
import { measure } from "./metrics.ts";
import { ledgerBehind } from "./replicas.ts";

type Clusters = readonly [readonly string[], readonly string[]];

interface Options {
  readonly account?: string;
  readonly maxGwei: number;
  readonly json?: true;
}

const NO_GUARDIAN: Address = `0x${"0".repeat(40)}`;
const PROGRESS_MS = 1000;

const ledgersOf = ([a, b]: Clusters, { env }: Context) =>
  [ledgerBehind(a, "A", env), ledgerBehind(b, "B", env)] as const;

const payerOf = ({ account, maxGwei }: Options, { env }: Context) => {
  return { signer: readSigner(account, env), gasPriceMax: BigInt(maxGwei) * 10n ** 9n };
};

export async function deployBridge(
  clusters: Clusters,
  options: Options & { readonly guardian?: Address },
  context: Context,
): Promise<void> {
  const payer = payerOf(options, context);
  const [a, b] = ledgersOf([clusters[0].slice(0, 1), clusters[1].slice(0, 1)], context);
  const checkpoints = await Promise.all([presentCheckpoint(a, Date.now()), presentCheckpoint(b, Date.now())]);
  const guardian = options.guardian ?? NO_GUARDIAN;
  const gateways = await deployGateways(ledgersOf(clusters, context), checkpoints, payer, guardian);
  const ends = checkpoints.map(({ chainId, cluster, term }, at) => ({
    chainId,
    cluster,
    term,
    gateway: gateways[at]!,
  }));
  const seconds = Math.min(...checkpoints.map(({ trustSeconds }) => trustSeconds));
  const lines = [
    ...columns([
      ["chain", "gateway", "hash of the genesis"],
      ...ends.map(({ chainId, cluster, gateway }) => [`${chainId}`, gateway, cluster]),
    ]),
    "",
    `The bridge expires after ${seconds} s without a relayer. Start one:`,
    `  ${commandName(context.env)} bridge relay ${clusters.join(" ")} --gateways ${gateways}`,
  ];
  context.stdout(`${options.json ? JSON.stringify({ ends }) : lines.join("\n")}\n`);
}

export async function relay(
  clusters: Clusters,
  options: Options & {
    readonly gateways: readonly [Address, Address];
    readonly gas: number;
    readonly metrics?: string;
  },
  context: Context,
): Promise<void> {
  const payer = payerOf(options, context);
  const [a, b] = await openGateways(ledgersOf(clusters, context), options.gateways);
  const relayers = [[a, b] as const, [b, a] as const].map(([source, target]) => {
    const warn = (text: string) => context.stderr(`quorate: ${source.chainId} → ${target.chainId}: ${text}\n`);
    return new Relayer(source, target, { ...payer, gas: options.gas, warn, now: Date.now });
  });
  const directions = relayers.map(({ progress }) => progress);
  const shown = new Map<Progress, string>();
  const show = (): void => {
    for (const progress of directions.filter(({ expiresAt }) => expiresAt > 0)) {
      const line = options.json ? JSON.stringify(progress) : describe(progress);
      if (line !== shown.get(progress)) context.stdout(`${line}\n`);
      shown.set(progress, line);
    }
  };
  await untilStopped(context, {
    run: (signal) => Promise.all(relayers.map((relayer) => relayer.run(signal))),
    show,
    showMs: PROGRESS_MS,
    metrics: options.metrics,
    measure: (instruments) => measure(instruments, directions),
  });
  show();
}

function describe({ attempts, delivered, expiresAt, from, sent, term, to }: Progress): string {
  const until = new Date(1000 * expiresAt).toISOString().slice(0, 16).replace("T", " ");
  const messages = `${Math.min(delivered, sent)} of ${sent} messages delivered, ${attempts.delivered} by this relayer`;
  return `${from} → ${to}: ${messages}; term ${term} is trusted until ${until} UTC`;
}

export async function reconcileToken(
  clusters: Clusters,
  options: Options & { readonly vault: Address; readonly resend?: true },
  context: Context,
): Promise<void> {
  const chains = ledgersOf([clusters[0].slice(0, 1), clusters[1].slice(0, 1)], context);
  const report = await reconcile(chains, options.vault);
  const resent = options.resend ? await resendFormer(chains, options.vault, report, payerOf(options, context)) : 0;
  const { locked, lost, minted, shortfall, unsettled } = report;
  const rowOf = (state: string) => (each: TokenTransfer) =>
    [state, each.chainId, each.index, each.from, each.to, each.amount].map(String);
  const rows = [...lost.map(rowOf("lost")), ...unsettled.map(rowOf("unsettled"))];
  const lines = [
    `locked ${locked}, minted ${minted}, shortfall ${shortfall}`,
    ...(rows.length === 0 ? [] : ["", ...columns([["transfer", "chain", "index", "from", "to", "amount"], ...rows])]),
    ...(shortfall === 0n ? [] : ["", `Transfer ${shortfall} units of the token to the vault ${options.vault}.`]),
    ...(options.resend ? ["", `Sent again: ${resent}. A relayer of the current bridge settles them.`] : []),
  ];
  const json = JSON.stringify({ ...report, resent }, (_, value) => (typeof value === "bigint" ? `${value}` : value));
  context.stdout(`${options.json ? json : lines.join("\n")}\n`);
}
