// Installs the chart on a real kubelet, and disturbs it under load.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { parse } from "yaml";
import { eventually, type RedisTarget, redis, run, runSteps, WITHIN_S, Writes } from "./steps.ts";

const STATE = process.env["STATE"]!;
const CHART = "deploy/helm/quorate";
const TIMEOUT = `--timeout=${WITHIN_S}s`;
const SERVICE_HOST = "quorate.default.svc";

const kubectl = (words: string) => run("kubectl", words.split(" "));
const helm = (words: string) => run("helm", [...words.split(" "), "--wait", TIMEOUT]);
/** Runs a command of docs/kubernetes.md. `scripts/deploy-pages.all.test.ts` checks that these commands match the page. */
const documented = (line: string) =>
  run("sh", [
    "-ec",
    line
      .replace("registry.example/quorate:0.2.0", "localhost/patch:test")
      .replace(/registry\.example\/quorate:\S+/, "localhost/quorate:test")
      .replace(" > ", ` > ${STATE}/`)
      .replace(/^(helm|kubectl delete) .*/, `$& ${TIMEOUT}`),
  ]);
const create = (object: object) => run("kubectl", ["create", "-f", "-"], JSON.stringify(object));
const get = async (what: string) => JSON.parse(await kubectl(`get ${what} -o json`));
const decode = (base64: string) => String(Buffer.from(base64, "base64"));
const rolledOut = () => kubectl(`rollout status statefulset/quorate ${TIMEOUT}`);
const gone = (...pods: number[]) =>
  kubectl(`wait --for=delete ${pods.map((at) => `pod/quorate-${at}`).join(" ")} ${TIMEOUT}`);
const folderOf = async (claim: string) => join(STATE, "volumes", (await get(`pvc/${claim}`)).spec.volumeName);

async function upgrade(values: string): Promise<void> {
  await helm(`upgrade quorate ${CHART} --reuse-values --set ${values}`);
  await rolledOut();
}

/** Changes the number of replicas with `helm upgrade`, without waiting for the pods. */
const scale = (replicas: number) =>
  run("helm", ["upgrade", "quorate", CHART, "--reuse-values", `--set=replicas=${replicas}`, TIMEOUT]);

let service: RedisTarget;
let writes: Writes;

/** Sends an HTTPS request with curl. Resolves with the body, followed by the HTTP status in the last line. */
function curl(host: string, path: string, token?: string): Promise<string> {
  const credentials = token === undefined ? [] : ["-H", `Authorization: Bearer ${token}`];
  const trust = ["--cacert", join(STATE, "ca.crt"), "--resolve", `${SERVICE_HOST}:8001:${host}`];
  return run("curl", [
    "-sS",
    "-m",
    "20",
    "-w",
    "\n%{http_code}",
    ...trust,
    ...credentials,
    `https://${SERVICE_HOST}:8001${path}`,
  ]);
}

async function report(path: string) {
  const [, body = ""] = /^([\s\S]*)\n200$/.exec(await curl(service.host, path, service.token)) ?? [];
  return JSON.parse(body);
}

/** Waits until the members are exactly the first `count` pods and all of them are up. Resolves with their public keys. */
function members(count: number): Promise<readonly string[]> {
  return eventually(async () => {
    const { joining, members } = await report("/v1/members");
    const sorted: { name: string; state: string; key: string }[] = members.toSorted((a: never, b: never) =>
      a["name"] < b["name"] ? -1 : 1,
    );
    const expected = Array.from({ length: count }, (_, at) => `quorate-${at} up`);
    assert.deepEqual([sorted.map(({ name, state }) => `${name} ${state}`), joining], [expected, []]);
    return sorted.map(({ key }) => key);
  });
}

const saysWhenAsked = (pod: number, why: RegExp) =>
  eventually(async () => assert.match(await curl((await get(`pod/quorate-${pod}`)).status.podIP, "/readyz"), why));

/**
 * Creates a default storage class, and persistent volumes for it in empty local folders, because the test's Kubernetes node
 * cannot provision volumes dynamically. No volume is used twice.
 */
async function createVolumes(): Promise<void> {
  const annotations = { "storageclass.kubernetes.io/is-default-class": "true" };
  const metadata = { name: "local", annotations };
  await create({
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata,
    provisioner: "kubernetes.io/no-provisioner",
  });
  const nodeSelectorTerms = [{ matchExpressions: [{ key: "kubernetes.io/hostname", operator: "Exists" }] }];
  const items = Array.from({ length: 16 }, (_, at) => {
    const path = join(STATE, "volumes", `v${at}`);
    mkdirSync(path, { recursive: true });
    const spec = {
      capacity: { storage: "10Gi" },
      accessModes: ["ReadWriteOnce"],
      storageClassName: "local",
      local: { path },
    };
    const nodeAffinity = { required: { nodeSelectorTerms } };
    return {
      apiVersion: "v1",
      kind: "PersistentVolume",
      metadata: { name: `v${at}` },
      spec: { ...spec, nodeAffinity },
    };
  });
  await create({ apiVersion: "v1", kind: "List", items });
}

async function deleteVolume(pod: number): Promise<void> {
  const folder = await folderOf(`data-quorate-${pod}`);
  await kubectl(`delete pvc/data-quorate-${pod} pod/quorate-${pod} --ignore-not-found ${TIMEOUT}`);
  rmSync(folder, { recursive: true });
}

const evict = (name: string) =>
  run(
    "kubectl",
    ["create", "--raw", `/api/v1/namespaces/default/pods/${name}/eviction`, "-f", "-"],
    JSON.stringify({ apiVersion: "policy/v1", kind: "Eviction", metadata: { name } }),
  );

/** The application of the pod with the sidecar. It passes the test's connections on to the loopback address of the proxy. */
const RELAY = `net.createServer((socket) => stream.pipeline(socket, net.connect(6380, "127.0.0.1"), socket, () => {})).listen(6379)`;

/** Starts a pod with the sidecar of docs/kubernetes.md. */
async function startApplication(): Promise<RedisTarget> {
  const [, shown = ""] = /```yaml\n(initContainers:[^`]*)/.exec(readFileSync("docs/kubernetes.md", "utf8")) ?? [];
  const sidecar = parse(shown.replace(/registry\.example\S+/, "localhost/quorate:test"));
  const [{ image, securityContext }] = sidecar.initContainers;
  const readinessProbe = { tcpSocket: { port: 6379 }, periodSeconds: 2 };
  const containers = [{ name: "relay", image, securityContext, readinessProbe, command: ["node", "-e", RELAY] }];
  await create({ apiVersion: "v1", kind: "Pod", metadata: { name: "application" }, spec: { ...sidecar, containers } });
  await kubectl(`wait --for=condition=Ready pod/application ${TIMEOUT}`);
  return { host: (await get("pod/application")).status.podIP, port: 6379, token: service.token! };
}

await runSteps(
  {
    async "helm install --wait needs only the name of the image, under the restricted pod policy"() {
      await createVolumes();
      await kubectl("label namespace default pod-security.kubernetes.io/enforce=restricted");
      await assert.rejects(kubectl("run privileged --image=localhost/pause:test"), /violates PodSecurity/);
      await documented("helm install quorate deploy/helm/quorate --set image=registry.example/quorate:0.1.0 --wait");
      await documented("kubectl get secret quorate -o jsonpath='{.data.admin-token}' | base64 -d > admin.token");
      await documented("kubectl get secret quorate-tls -o jsonpath='{.data.ca\\.crt}' | base64 -d > ca.crt");
      const ca = readFileSync(join(STATE, "ca.crt"), "utf8");
      const token = readFileSync(join(STATE, "admin.token"), "utf8");
      service = {
        host: (await get("service/quorate")).spec.clusterIP,
        port: 7001,
        token,
        tls: { ca, servername: SERVICE_HOST },
      };
      writes = new Writes(service);
      await members(3);
      return await kubectl("exec quorate-0 -- node --version");
    },

    async "the cluster has TLS and an administrator, and refuses anonymous clients"() {
      const { host, port, tls } = service;
      assert.equal(await redis(service, "SET greeting hello"), "+OK");
      assert.match(await redis({ host, port, tls: tls! }, "GET greeting"), /^-NOAUTH/);
      assert.doesNotMatch(await redis({ host, port, token: service.token! }, "PING"), /PONG/);
      assert.match(await curl(host, "/v1/status"), /401$/);
      const monitor = decode((await get("secret/quorate")).data["monitor-token"]);
      assert.match(await curl(host, "/metrics", monitor), /^quorate_server_ready 1$/m);
      assert.match(await curl(host, "/v1/kv/greeting", monitor), /403$/);
      assert.equal(await kubectl("exec quorate-1 -- quorate call GET greeting"), '"hello"');
      await assert.rejects(kubectl("exec quorate-1 -- touch /tmp/file"), /Read-only file system/);
    },

    async "a patch is rolled in and out without an error, and the counters return by themselves"() {
      assert.match(await documented("kubectl exec quorate-0 -- quorate member list"), /quorate-2/);
      const reaches = (value: number) =>
        eventually(async () =>
          assert.match(
            await curl(service.host, "/metrics", service.token),
            RegExp(`^quorate_upgrade_open ${value}$`, "m"),
          ),
        );
      const { errors, figures } = await writes.during(async () => {
        await Promise.all([
          reaches(1),
          documented(
            "helm upgrade quorate deploy/helm/quorate --reuse-values --set image=registry.example/quorate:0.2.0 --wait",
          ),
        ]);
        await reaches(0);
        await Promise.all([reaches(1), helm("rollback quorate")]);
        await rolledOut();
        await reaches(0);
      });
      assert.deepEqual(errors, []);
      await documented("kubectl exec quorate-0 -- quorate level raise");
      return `${figures}; ${await writes.check()}`;
    },

    async "no Secret or ConfigMap contains the key of a member"() {
      const { items }: { items: { data?: Record<string, string> }[] } = await get("secrets,configmaps");
      const texts = items.flatMap(({ data = {} }) => Object.values(data).flatMap((value) => [value, decode(value)]));
      for (const pod of [0, 1, 2]) {
        const [, key = ""] = readFileSync(join(await folderOf(`data-quorate-${pod}`), "key.pem"), "utf8").split("\n");
        assert.ok(key.length > 40 && texts.every((text) => !text.includes(key)));
      }
    },

    async "two rolling restarts in a row cause no error, with a DNS cache of 30 s"() {
      const before = await members(3);
      const { errors, figures } = await writes.during(async () => {
        for (const _ of [1, 2]) {
          await kubectl("rollout restart statefulset/quorate");
          await rolledOut();
        }
      });
      assert.deepEqual(errors, []);
      assert.deepEqual(await members(3), before);
      return figures;
    },

    async "the disruption budget refuses a second eviction"() {
      await eventually(() => evict("quorate-0"));
      await assert.rejects(evict("quorate-1"), /disruption budget/);
      await eventually(async () => assert.equal((await get("pod/quorate-0")).metadata.deletionTimestamp, undefined));
      await kubectl(`wait --for=condition=Ready pod/quorate-0 ${TIMEOUT}`);
    },

    async "a deleted volume is replaced without a command"() {
      const before = await members(3);
      const { figures } = await writes.during(async () => {
        await deleteVolume(0);
        await eventually(async () => assert.notEqual((await members(3))[0], before[0]));
        await rolledOut();
      });
      return `${figures}; ${await writes.check()}`;
    },

    async "helm upgrade refuses to scale down while a member that should stay is down"() {
      const before = await members(3);
      const { containerID } = (await get("pod/quorate-0")).status.containerStatuses[0];
      const signal = (name: string) =>
        run("ctr", ["-n", "k8s.io", "task", "kill", "-s", name, containerID.split("//")[1]]);
      await signal("SIGSTOP");
      await kubectl(`wait --for=condition=Ready=false pod/quorate-0 ${TIMEOUT}`);
      await assert.rejects(scale(2), /all remaining members are up; start quorate-0/);
      await signal("SIGKILL");
      await kubectl(`wait --for=condition=Ready pod/quorate-0 ${TIMEOUT}`);
      assert.deepEqual(await members(3), before);
    },

    async "helm upgrade scales from 3 to 5 and back without an error behind the sidecar, and restarts no other pod"() {
      const uids = () => kubectl("get pod quorate-0 quorate-1 quorate-2 -o jsonpath={.items[*].metadata.uid}");
      const before = await uids();
      const proxied = new Writes(await startApplication(), "proxied");
      const scaling = (async () => {
        await documented("helm upgrade quorate deploy/helm/quorate --reuse-values --set replicas=5 --wait");
        await rolledOut();
        await members(5);
        await upgrade("replicas=3");
        await gone(3, 4);
        await members(3);
      })();
      const [direct, behind] = await Promise.all([writes.during(() => scaling), proxied.during(() => scaling)]);
      assert.deepEqual(behind.errors, []);
      await proxied.check();
      await kubectl("delete pod/application --wait=false");
      assert.equal(await uids(), before);
      return `sidecar: ${behind.figures}; Service: ${direct.figures}; ${await writes.check()}`;
    },

    async "the volume of a removed member joins again, and helm rollback removes it"() {
      await upgrade("replicas=4");
      await members(4);
      assert.ok(readdirSync(await folderOf("data-quorate-3")).some((name) => name.startsWith("data.removed-")));
      await helm("rollback quorate");
      await gone(3);
      await members(3);
    },

    async "scaling to 0 and back keeps the members and the data, also with the default policy for fsGroup"() {
      const before = await members(3);
      await upgrade("replicas=0");
      await gone(0, 1, 2);
      const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
      await create({ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "backups" }, spec });
      await upgrade("replicas=3,podSecurityContext.fsGroupChangePolicy=Always,backups.existingClaim=backups");
      assert.deepEqual(await members(3), before);
      return await writes.check();
    },

    async "the pods make scheduled backups"() {
      const folder = await folderOf("backups");
      const names = () => readdirSync(folder, { recursive: true }).join("\n");
      await eventually(async () => assert.match(names(), /^[0-9a-f]{32}\/quorate-2\/.*\.backup$/m));
    },

    async "with two of three volumes lost and the third pod stopped, no new cluster forms"() {
      await scale(0);
      await gone(0, 1, 2);
      for (const pod of [0, 1]) await deleteVolume(pod);
      await kubectl(`delete pvc data-quorate-3 data-quorate-4 ${TIMEOUT}`);
      await scale(2);
      const waiting = () => Promise.all([0, 1].map((pod) => saysWhenAsked(pod, /waiting for quorate-2;/)));
      await waiting();
      // Longer than the DNS cache.
      await setTimeout(40_000);
      await waiting();
      for (const pod of [0, 1]) {
        const folder = await folderOf(`data-quorate-${pod}`);
        assert.equal(JSON.parse(readFileSync(join(folder, "bootstrap.json"), "utf8")).phase, "new");
        assert.ok(!existsSync(join(folder, "data")));
      }
      await scale(3);
      await saysWhenAsked(0, /quorate-2 cannot admit a replica/);
    },

    async "a backup of the third pod starts a new cluster"() {
      await documented("kubectl exec quorate-2 -- quorate backup --stale /backups/last.backup");
      await documented("helm upgrade quorate deploy/helm/quorate --reuse-values --set replicas=0 --wait");
      await documented("kubectl delete pvc -l app.kubernetes.io/name=quorate,app.kubernetes.io/instance=quorate");
      await documented(
        "helm upgrade quorate deploy/helm/quorate --reuse-values --set replicas=3,clusterId=,backups.restore=last.backup --wait",
      );
      await rolledOut();
      await members(3);
      return await writes.check();
    },

    async "a new name gets a certificate of the same authority"() {
      await upgrade("hosts={db.example}");
      return await writes.check({ ...service, tls: { ca: service.tls!.ca, servername: "db.example" } });
    },

    async "after helm uninstall, a release with existing Secrets continues the cluster"() {
      const before = await members(3);
      await create({ ...(await get("secret/quorate-tls")), metadata: { name: "own-tls" } });
      await helm("uninstall quorate");
      await gone(0, 1, 2);
      await helm(
        `install quorate ${CHART} --set image=localhost/quorate:test,existingSecret=quorate,tls.existingSecret=own-tls`,
      );
      service = { ...service, host: (await get("service/quorate")).spec.clusterIP };
      assert.deepEqual(await members(3), before);
      return await writes.check(service);
    },
  },
  async () =>
    [
      await kubectl("get pods,pvc -o wide"),
      (await kubectl("get events --sort-by=.lastTimestamp")).split("\n").slice(-20).join("\n"),
      await kubectl("logs -l app.kubernetes.io/instance=quorate --prefix --tail=40 --ignore-errors"),
    ].join("\n\n"),
);
