// kube-apiserver and its controllers: on the members from the start, and after a move from etcd.
import { generateKeyPairSync, randomBytes } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { endProcess, freePorts } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { type Members, startEtcd, startQuorate } from "./clusters.ts";
import type { Suite } from "./suite.ts";
import { kubernetes } from "./tools.ts";

/** Prepares a Kubernetes control plane without nodes, and returns helpers that start its programs and run `kubectl`. */
async function controlPlane(suite: Suite) {
  const [port] = await freePorts(1);
  const token = randomBytes(16).toString("hex");
  const write = (name: string, content: string | Buffer): void => writeFileSync(join(suite.folder, name), content);
  const cluster = { server: `https://127.0.0.1:${port}`, "certificate-authority": "certs/apiserver.crt" };
  write(
    "accounts.key",
    generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ type: "pkcs1", format: "pem" }),
  );
  write("tokens.csv", `${token},admin,1,system:masters\n`);
  write(
    "kubeconfig",
    JSON.stringify({
      ...{ apiVersion: "v1", kind: "Config", "current-context": "test" },
      ...{ clusters: [{ name: "test", cluster }], users: [{ name: "test", user: { token } }] },
      contexts: [{ name: "test", context: { cluster: "test", user: "test", namespace: "test" } }],
    }),
  );
  Object.assign(suite.env, { KUBECONFIG: join(suite.folder, "kubeconfig"), KUBECACHEDIR: join(suite.folder, "cache") });
  const command = (line: string): string[] => [kubernetes("kubectl"), ...line.split(" ")];
  const kubectl = (line: string): Promise<string> => suite.line(command(line));
  return {
    command,
    kubectl,
    write,
    count: async (line: string) =>
      (await suite.output(command(`get ${line} -o name`))).match(/^[\w.]+\/\S+$/gm)?.length ?? 0,
    async startServer({ urls }: Members, claim: string, ...flags: readonly string[]) {
      const { child, read } = suite.background("apiserver", [
        ...[
          kubernetes("kube-apiserver"),
          `--etcd-servers=${urls.join(",")}`,
          `--secure-port=${port}`,
          "--cert-dir=certs",
        ],
        ...["--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"],
        ...["--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--service-cluster-ip-range=127.99.0.0/24"],
        ...["--service-account-issuer=https://test.invalid", "--service-account-key-file=accounts.key"],
        ...["--service-account-signing-key-file=accounts.key", ...flags],
      ]);
      if (!(await suite.check(claim, /^ok/, () => kubectl("get --raw /readyz"), 240)))
        throw new Error(read().slice(-3000));
      return child;
    },
    async startControllers() {
      const { child } = suite.background("controllers", [
        ...[kubernetes("kube-controller-manager"), "--kubeconfig=kubeconfig", "--secure-port=0"],
        ...["--kube-api-qps=200", "--kube-api-burst=400"],
        "--controllers=deployment,replicaset,serviceaccount,garbagecollector,namespace",
      ]);
      await kubectl("create namespace test");
      await suite.check(
        "controllers create the service account",
        /^serviceaccount/,
        () => kubectl("get sa default -o name"),
        90,
      );
      return child;
    },
  };
}

export async function apiserverSuite(suite: Suite): Promise<void> {
  const members = await suite.options.start();
  const { command, count, kubectl, startControllers, startServer, write } = await controlPlane(suite);
  const flags = ["--etcd-compaction-interval=5s", "--event-ttl=20s"];
  const server = await startServer(members, "kube-apiserver is ready", ...flags);
  await startControllers();
  const watch = suite.background("watch", command("get pods --watch --output-watch-events --no-headers"));
  await suite.check("create", /created/, () => kubectl("create deployment web --image none --replicas 3"));
  await suite.check("controllers create 3 pods", /^3$/, () => count("pods"), 60);
  await suite.check("scale", /scaled/, () => kubectl("scale deployment web --replicas 100"));
  await suite.fault(members);
  await suite.check("controllers create 100 pods", /^100$/, () => count("pods"), 120);
  await suite.check("the watch reports each pod once", /^100$/, () => watch.read().match(/^ADDED/gm)?.length, 30);
  await suite.check("a list in pages is complete", /^100$/, () => count("pods --chunk-size 7"));
  write("old.json", await suite.output(command("get deployment web -o json")));
  await kubectl("label deployment web changed=yes");
  await suite.check("an update of an old version fails", /the object has been modified/, () =>
    kubectl("replace -f old.json"),
  );
  write("large", "x".repeat(1_000_000));
  await suite.check("an object of 1 MB fits", /created/, () => kubectl("create configmap large --from-file large"));
  const oldList = "get --raw /api/v1/namespaces/test/pods?resourceVersion=2&resourceVersionMatch=Exact";
  await suite.check("compaction ends old versions", /too old|Expired/, () => kubectl(oldList), 30);
  await suite.check("leases remove events", /^0$/, () => count("events"), 60);
  const fromCache = /consistent_read_total\{fallback="false"[^}]*success="true"/;
  await suite.check("consistent lists come from the watch cache", fromCache, () => kubectl("get --raw /metrics"));
  await endProcess(server, "SIGKILL");
  await startServer(members, "kube-apiserver is ready again", ...flags);
  await suite.check("the pods survive the restart", /^100$/, () => count("pods"));
}

/** Tests the move of a Kubernetes control plane from etcd to Quorate, with the steps of docs/etcd-migration.md. */
export async function migrationSuite(suite: Suite): Promise<void> {
  const source = await startEtcd();
  const target = await startQuorate();
  const { command, count, kubectl, startControllers, startServer } = await controlPlane(suite);
  const server = await startServer(source, "kube-apiserver is ready on etcd");
  const controllers = await startControllers();
  await kubectl("create deployment web --image none --replicas 20");
  const from = source.urls[0]!.replace("http", "etcd");
  const importer = suite.background("import", [
    ...(await quorateCommand()),
    "import",
    from,
    "--follow",
    "--to",
    target.redisUrl,
  ]);
  await suite.check("the import catches up", /equal to the source/, importer.read, 60);
  await kubectl("scale deployment web --replicas 60");
  await suite.check("controllers create pods during the import", /^60$/, () => count("pods"), 120);
  await endProcess(controllers, "SIGKILL");
  // kube-apiserver renews its own lease, so that kind changes by itself.
  const kinds = (await kubectl("api-resources --verbs=watch -o name"))
    .split(" ")
    .filter((kind) => !kind.startsWith("leases."));
  const columns = "custom-columns=:.kind,:.metadata.namespace,:.metadata.name,:.metadata.resourceVersion";
  const versions = async () =>
    (await suite.output(command(`get ${kinds.join(",")} -A --no-headers -o ${columns}`))).match(/.* \d+$/gm) ?? [];
  const before = await versions();
  await endProcess(server, "SIGKILL");
  const exit = once(importer.child, "exit");
  importer.child.kill("SIGINT");
  await suite.check(
    "the import ends with equal stores",
    /^0 .*both stores are equal/s,
    async () => `${(await exit)[0]} ${importer.read()}`,
  );
  for (const index of source.urls.keys()) await source.kill(index);
  await suite.fault(target);
  await startServer(target, "kube-apiserver is ready on Quorate");
  const after = new Set((await versions()).map((line) => line.replace(/\s+/g, " ")));
  const changed = before.filter((line) => !after.has(line.replace(/\s+/g, " ")));
  suite.count(
    `all ${before.length} objects keep their resourceVersion`,
    before.length > 200 && changed.length === 0,
    changed.join("; "),
  );
  await startControllers();
  await kubectl("scale deployment web --replicas 5");
  await suite.check("controllers continue", /^5$/, () => count("pods"), 120);
}
