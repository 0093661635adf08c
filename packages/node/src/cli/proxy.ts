// `quorate proxy`: gives an application one Redis address that survives the failures of replicas.
import { once } from "node:events";
import type { Command } from "@commander-js/extra-typings";
import { createProxy } from "@quorate/redis";
import { createLogger } from "@quorate/replica";
import { type Address, certificateProblem, isLoopback, parseAddress, type ServerTls } from "@quorate/server";
import type { TlsFiles } from "../config/replica-config.ts";
import { UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { hostAndPort, text } from "./base/options.ts";
import { untilStopped } from "./base/until-stopped.ts";
import { PROXY_PORT } from "./local/proxy.ts";
import { readTlsFiles, watchCertificates } from "./start/certificate-watch.ts";

const HELP = `
Run the proxy on the machine of the application. If a replica fails, the proxy continues at another one, and each write is applied
once. It passes on the password or token of each client, and has no credentials of its own.

Each URL must lead to one replica, not to a load balancer. Use rediss:// for TLS, and NODE_EXTRA_CA_CERTS for your own authority.
If other machines can reach the proxy, give it a certificate. The proxy reloads the certificate when its files change.

Examples:
  quorate proxy redis://r1:7001 redis://r2:7001 redis://r3:7001
  quorate proxy --listen 0.0.0.0:6380 --tls-certificate tls.crt --tls-key tls.key rediss://r1:7001 rediss://r2:7001`;

export function addProxy(program: Command, context: Context): void {
  program
    .command("proxy")
    .description("give Redis clients one address that hides the failures of replicas")
    .argument("<urls...>", "redis://HOST:PORT or rediss://HOST:PORT of replicas")
    .option("--listen <host:port>", "address for the clients", hostAndPort, `127.0.0.1:${PROXY_PORT}`)
    .option("--tls-certificate <file>", "certificate chain as PEM; turns on TLS for the clients", text)
    .option("--tls-key <file>", "private key of that certificate, as PEM", text)
    .option("--cluster-mode", "answer as a Redis Cluster with one shard")
    .option(
      "--advertise <host:port>",
      "address of that shard (default: the one that the client has reached)",
      hostAndPort,
    )
    .option("--metrics <host:port>", "serve /metrics for Prometheus and /readyz here", hostAndPort)
    .addHelpText("after", HELP)
    .action(async (urls, { advertise, clusterMode, listen, metrics, tlsCertificate, tlsKey }) => {
      const addresses = urls.map(readUrl);
      const where = parseAddress(listen)!;
      const tls = urls[0]!.startsWith("rediss:");
      if (urls.some((url) => url.startsWith("rediss:") !== tls))
        throw new UsageError("some URLs use TLS and others do not; use rediss:// for all replicas or for none");
      if (advertise !== undefined && clusterMode === undefined)
        throw new UsageError("--advertise names the shard of --cluster-mode; give both options or neither");
      const files = tlsFilesOf(tlsCertificate, tlsKey);
      const certificate = files && (await readCertificate(files));
      const logger = createLogger({ level: "info", member: "proxy", write: context.stderr });
      const proxy = await createProxy({
        addresses,
        tls,
        logger,
        certificate,
        clusterMode: clusterMode && { advertise: advertise === undefined ? undefined : parseAddress(advertise) },
      });
      await untilStopped(context, {
        async run(signal) {
          await proxy.listen(where);
          proxy.watch();
          const endWatch = watchCertificates({
            servers: new Map([["proxy", { tls: files }]]),
            certificates: new Map(certificate && [["proxy", certificate]]),
            renew: (_, renewed) => proxy.renewCertificate(renewed),
            logger,
          });
          if (certificate === undefined && !isLoopback(where.host))
            logger.warn(
              { listen },
              "other machines can send the proxy their passwords without TLS; give it --tls-certificate",
            );
          context.stdout(`Redis clients: ${certificate === undefined ? "redis" : "rediss"}://${listen}\n`);
          if (!signal.aborted) await once(signal, "abort");
          endWatch();
          await proxy.close();
        },
        metrics,
        measure: (instruments) => proxy.measure(instruments),
        isReady: () => proxy.isReady,
      });
    });
}

function tlsFilesOf(certificate: string | undefined, key: string | undefined): TlsFiles | undefined {
  if (certificate !== undefined && key !== undefined) return { certificate, key };
  if (certificate === undefined && key === undefined) return undefined;
  throw new UsageError("TLS needs --tls-certificate and --tls-key; give both options or neither");
}

async function readCertificate(files: TlsFiles): Promise<ServerTls> {
  const certificate = await readTlsFiles(files).catch(({ code, path }: NodeJS.ErrnoException) => {
    throw new UsageError(`cannot read ${path} (${code}); check the path and its permissions`);
  });
  const why = certificateProblem(certificate);
  if (why === undefined) return certificate;
  throw new UsageError(
    `${files.certificate} and ${files.key} cannot be used together (${why}); provide a certificate chain and its private key, both as PEM`,
  );
}

function readUrl(url: string): Address {
  if (url.includes("@"))
    throw new UsageError("a URL has a user or a password; give them to the clients, not to the proxy");
  const address = parseAddress(/^rediss?:\/\/([^/]+)\/?$/.exec(url)?.[1] ?? "");
  if (address === undefined || address.port === 0)
    throw new UsageError(`${url} is not the URL of a replica; give redis://HOST:PORT or rediss://HOST:PORT`);
  return address;
}
