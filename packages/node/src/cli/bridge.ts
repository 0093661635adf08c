// `quorate bridge`: messages between two ledgers with stake. The actions load the EVM only when they run.
import { type Command, InvalidArgumentError } from "@commander-js/extra-typings";
import type { Address } from "@quorate/evm";
import type { Context } from "./base/io.ts";
import { address, hostAndPort, JSON_HELP, list, METRICS_HELP, text, wholeNumber } from "./base/options.ts";

const CLUSTERS_HELP = `
A and B are URLs of replicas, with commas: http://10.0.0.1:8001,http://10.0.0.2:8001. See docs/bridge.md.
The file of --account has the private key of an account that pays on both ledgers, in hexadecimal.
For a cluster with users or TLS, set QUORATE_A_TOKEN, QUORATE_A_USER, QUORATE_A_USER_KEY, QUORATE_A_CACERT,
QUORATE_A_CERT or QUORATE_A_CERT_KEY, and the same with B.`;

function twoAddresses(value: string): readonly [Address, Address] {
  const [first, second, ...more] = list(address)(value);
  if (second !== undefined && more.length === 0) return [first!, second];
  throw new InvalidArgumentError("Give two addresses with a comma between them.");
}

function replicaUrl(value: string): string {
  if (/^https?:\/\/[^@]+$/.test(value) && URL.canParse(value)) return value.replace(/\/eth\/?$/, "");
  throw new InvalidArgumentError("Give URLs such as http://127.0.0.1:8001.");
}

export function addBridge(program: Command, context: Context): void {
  const bridge = program
    .command("bridge")
    .description("deploy and operate a bridge between two ledgers with stake (preview)")
    .addHelpText(
      "after",
      `${CLUSTERS_HELP}

Examples:
  quorate bridge deploy http://127.0.0.1:8001 http://127.0.0.1:8101 --account relayer.key
  quorate bridge relay http://127.0.0.1:8001 http://127.0.0.1:8101 --gateways 0x5fbd…,0x5fbd… --account relayer.key
  quorate bridge reconcile http://127.0.0.1:8001 http://127.0.0.1:8101 --vault 0x9fe4…`,
    );
  const between = (verb: string, description: string) =>
    bridge
      .command(verb)
      .description(description)
      .argument("<A>", "replicas of one cluster", list(replicaUrl))
      .argument("<B>", "replicas of the other cluster", list(replicaUrl))
      .option("--account <file>", "key of the account (default: the key in QUORATE_ACCOUNT_KEY)", text)
      .option("--max-gwei <n>", "highest gas price that the account pays", wholeNumber(0, 10_000), 100)
      .option("--json", JSON_HELP);

  between("deploy", "deploy a gateway and a light client on each of two ledgers with stake")
    .option(
      "--guardian <address>",
      "account that can close the bridge, and revive it after an expiry (default: none)",
      address,
    )
    .addHelpText(
      "after",
      `${CLUSTERS_HELP}
The bridge trusts the first replica of each cluster for the current validators, so name replicas that you run.

--json prints one object:
  { ends: [{ chainId, cluster, term, gateway }] }

Examples:
  quorate bridge deploy http://127.0.0.1:8001 http://127.0.0.1:8101 --account relayer.key`,
    )
    .action(async (a, b, options) => (await import("./bridge/actions.ts")).deployBridge([a, b], options, context));

  between("relay", "deliver the messages of a bridge in both directions, until it is stopped")
    .requiredOption("--gateways <a,b>", "addresses of the gateways on A and on B", twoAddresses)
    .option("--gas <n>", "gas for one delivery", wholeNumber(500_000, 2 ** 24), 3_000_000)
    .option("--metrics <host:port>", METRICS_HELP, hostAndPort)
    .addHelpText(
      "after",
      `${CLUSTERS_HELP}
A relayer keeps no state, and cannot forge a message. Several may run, each with its own account.

--json prints one line for each change in a direction:
  { from, to, sent, delivered, term, expiresAt, attempts: { delivered, duplicate, failed }, failedRounds }

Examples:
  quorate bridge relay http://127.0.0.1:8001 http://127.0.0.1:8101 --gateways 0x5fbd…,0x5fbd… --account relayer.key`,
    )
    .action(async (a, b, options) => (await import("./bridge/actions.ts")).relay([a, b], options, context));

  between("reconcile", "list the lost and the unsettled transfers of a token, and the shortfall of its vault")
    .requiredOption("--vault <address>", "address of the TokenVault on A", address)
    .option("--resend", "send the unsettled transfers of former bridges over the current one")
    .addHelpText(
      "after",
      `${CLUSTERS_HELP}
Only --resend needs an account. The command trusts the first replica of each cluster. Its figures are exact only while
no transfer moves.

--json prints one object:
  { locked, minted, shortfall, resent, lost: [{ chainId, index, from, to, amount }], unsettled: [the same] }

Examples:
  quorate bridge reconcile http://127.0.0.1:8001 http://127.0.0.1:8101 --vault 0x9fe4…`,
    )
    .action(async (a, b, options) => (await import("./bridge/actions.ts")).reconcileToken([a, b], options, context));
}
