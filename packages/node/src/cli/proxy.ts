// `quorate proxy`: gives an application one Redis address that survives the failures of replicas.
import { once } from "node:events";
import type { Command } from "@commander-js/extra-typings";
import { createProxy } from "@quorate/redis";
import { createLogger } from "@quorate/replica";
import { type Address, isLoopback, parseAddress } from "@quorate/server";
import { UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { hostAndPort } from "./base/options.ts";
import { untilStopped } from "./base/until-stopped.ts";
import { PROXY_PORT } from "./local/proxy.ts";

const HELP = `
Run the proxy on the machine of the application. If a replica fails, the proxy continues at another one, and each write is applied
once. It passes on the password or token of each client, and has no credentials of its own.

Each URL must lead to one replica, not to a load balancer. Use rediss:// for TLS, and NODE_EXTRA_CA_CERTS for your own authority.

Example:
  quorate proxy redis://r1:7001 redis://r2:7001 redis://r3:7001`;

export function addProxy(program: Command, context: Context): void {
  program
    .command("proxy")
    .description("give Redis clients one address that hides the failures of replicas (preview)")
    .argument("<urls...>", "redis://HOST:PORT or rediss://HOST:PORT of replicas")
    .option("--listen <host:port>", "address for the clients, without TLS", hostAndPort, `127.0.0.1:${PROXY_PORT}`)
    .option("--metrics <host:port>", "serve /metrics for Prometheus and /readyz here", hostAndPort)
    .addHelpText("after", HELP)
    .action(async (urls, { listen, metrics }) => {
      const addresses = urls.map(readUrl);
      const where = parseAddress(listen)!;
      const tls = urls[0]!.startsWith("rediss:");
      if (urls.some((url) => url.startsWith("rediss:") !== tls))
        throw new UsageError("some URLs use TLS and others do not; use rediss:// for all replicas or for none");
      const logger = createLogger({ level: "info", member: "proxy", write: context.stderr });
      const proxy = await createProxy({ addresses, tls, logger });
      await untilStopped(context, {
        async run(signal) {
          await proxy.listen(where);
          proxy.watch();
          if (!isLoopback(where.host))
            logger.warn({ listen }, "other machines can reach the proxy, and send it their passwords without TLS");
          context.stdout(`Redis clients: redis://${listen}\n`);
          if (!signal.aborted) await once(signal, "abort");
          await proxy.close();
        },
        metrics,
        measure: (instruments) => proxy.measure(instruments),
        isReady: () => proxy.isReady,
      });
    });
}

function readUrl(url: string): Address {
  if (url.includes("@"))
    throw new UsageError("a URL has a user or a password; give them to the clients, not to the proxy");
  const address = parseAddress(/^rediss?:\/\/([^/]+)\/?$/.exec(url)?.[1] ?? "");
  if (address === undefined || address.port === 0)
    throw new UsageError(`${url} is not the URL of a replica; give redis://HOST:PORT or rediss://HOST:PORT`);
  return address;
}
