// Lints and renders the Helm chart. `npm run test:kubernetes` installs it.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { loadConfig } from "../packages/node/src/config/load-config.ts";
import { readS3Credentials } from "../packages/replica/src/backup/s3/credentials.ts";

const path = (name: string) => join(import.meta.dirname, `../${name}`);
const CHART = path("deploy/helm/quorate");
const HELM = [path(".campaign/helm/bin/helm")].find(existsSync) ?? "helm";
const MEMBER = "db-quorate-2";
const OWN_SECRETS = "existingSecret=own,tls.existingSecret=own-tls";
const EVERYTHING = `${OWN_SECRETS},clusterId=${"a".repeat(32)},hosts={db.example},etcd.enabled=true,backups.existingClaim=b,backups.restore=r,metrics.serviceMonitor.enabled=true,antiAffinity=required,config.log.level=debug,podLabels.a=b,nodeSelector.a=b,extraEnv[0].name=A,extraEnv[0].value=b`;

const ENCRYPTED_IN_S3 =
  "backups.s3.url=s3://backups/shop,backups.s3.endpoint=https://s3.example,backups.s3.existingSecret=s3,backups.restore=s3://backups/last,encryption.existingSecret=keys";

const helm = (...args: string[]) => spawnSync(HELM, args, { encoding: "utf8" });

function render(values: string) {
  const { status, stderr, stdout } = helm("template", "db", CHART, "--set", `image=quorate,${values}`);
  expect(status, stderr).toBe(0);
  const documents = parseAllDocuments(stdout);
  expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
  const objects = documents.map((document) => document.toJS());
  return (kind: string, nth = 0) => objects.filter((object) => object?.kind === kind)[nth];
}

async function load(yaml: string, env: Readonly<Record<string, string>>) {
  const directory = temporaryDirectory("chart");
  writeFileSync(join(directory, "quorate.yaml"), yaml);
  return (await loadConfig({ file: "quorate.yaml", env, flags: new Map(), directory })).config;
}

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly secretKeyRef?: { readonly name: string; readonly key: string } };
}

/**
 * Renders the Helm chart with these values, and loads the configuration that the replica in its third pod would get. An
 * environment variable that comes from a Kubernetes Secret gets a placeholder value, made of the Secret's name and the key:
 * `SECRET/KEY`.
 */
async function loadPod(values: string) {
  const object = render(values);
  const { data } = object("ConfigMap");
  const variables: Variable[] = object("StatefulSet").spec.template.spec.containers[0].env;
  const env = Object.fromEntries(
    variables.map(({ name, value = "", valueFrom: { secretKeyRef: secret } = {} }) => [
      name,
      secret ? `${secret.name}/${secret.key}` : value.replace("$(QUORATE_MEMBER)", MEMBER),
    ]),
  );
  const config = await load(data["quorate.yaml"], {
    ...env,
    QUORATE_MEMBER: MEMBER,
    QUORATE_JOIN_MEMBERS: data.members,
  });
  return { config, env };
}

describe.skipIf(helm("version").status !== 0)("the chart", () => {
  it("passes helm lint, and has the version of the command", () => {
    const { status, stdout } = helm("lint", "--strict", CHART, "--set", `image=quorate,${EVERYTHING}`);
    expect(status, stdout).toBe(0);
    const { version } = JSON.parse(readFileSync(path("packages/node/package.json"), "utf8"));
    expect(parse(readFileSync(join(CHART, "Chart.yaml"), "utf8"))).toMatchObject({ version, appVersion: version });
  });

  it.each([
    ["replicas=3", "name the image"],
    ["image=quorate,replica=3", "replica"],
    ["image=quorate,backups.restore=r", "needs backups.existingClaim"],
  ])("refuses %s", (values, message) => {
    expect(helm("template", "db", CHART, "--set", values).stderr).toContain(message);
  });

  it.each(["replicas=3", "tls.enabled=false", EVERYTHING])(
    "gives a replica a valid configuration (%#)",
    async (values) => {
      const { config } = await loadPod(values);
      expect(config.join?.members.get(MEMBER)).toEqual(config.join?.address);
      expect([config.access, config.insecure]).toEqual(["users", values === "tls.enabled=false"]);
    },
  );

  it("keeps an archive beside the backups, unless backups.archive is false", async () => {
    expect((await loadPod("backups.existingClaim=b")).config.backup?.archive).toBe(true);
    expect((await loadPod("backups.existingClaim=b,backups.archive=false")).config.backup?.archive).toBe(false);
  });

  it("gives a replica the settings and the Secrets for S3 and for encryption", async () => {
    const { config, env } = await loadPod(ENCRYPTED_IN_S3);
    const endpoint = "https://s3.example";
    expect(config.backup?.s3).toMatchObject({ folder: { bucket: "backups", key: "shop" }, endpoint });
    expect(config.join?.restore).toMatchObject({ object: { bucket: "backups", key: "last" }, endpoint });
    expect(await readS3Credentials(config.backup!.s3!)).toEqual({
      accessKeyId: "s3/AWS_ACCESS_KEY_ID",
      secretAccessKey: "s3/AWS_SECRET_ACCESS_KEY",
    });
    expect(config.encryption.map(({ kind, value }) => [kind, env[value]])).toEqual([
      ["variable", "keys/encryption-keys"],
    ]);
  });

  it.each(["replicas=3", "etcd=null"])("has no etcd server and no port for it with %s", async (values) => {
    expect([...(await loadPod(values)).config.servers.keys()]).toEqual(["redis", "http"]);
    expect(helm("template", "db", CHART, "--set", `image=quorate,${OWN_SECRETS},${values}`).stdout).not.toContain(
      "etcd",
    );
  });

  it.each([true, false])(
    "serves etcd with the names and the certificate of HTTP when tls.enabled is %s",
    async (tls) => {
      const values = `etcd.enabled=true,tls.enabled=${tls},hosts={db.example}`;
      const { servers } = (await loadPod(values)).config;
      const { settings, tls: files } = servers.get("http")!;
      const { hosts } = settings as { readonly hosts: readonly string[] };
      expect(servers.get("etcd")).toMatchObject({
        listen: { port: 2379 },
        tls: files,
        settings: { hosts },
      });
      const object = render(values);
      expect(object("StatefulSet").spec.template.spec.containers[0].ports).toContainEqual({
        name: "etcd",
        containerPort: 2379,
      });
      for (const nth of [0, 1])
        expect(object("Service", nth).spec.ports).toContainEqual({ name: "etcd", port: 2379, targetPort: "etcd" });
    },
  );

  it("keeps the pod template when it scales, and makes no Secret if both exist", () => {
    const three = render(`${OWN_SECRETS},replicas=3`);
    const five = render(`${OWN_SECRETS},replicas=5`);
    expect(five("StatefulSet").spec.template).toEqual(three("StatefulSet").spec.template);
    expect(five("ConfigMap").data.members.split(",")).toHaveLength(5);
    expect(five("Secret")).toBeUndefined();
  });
});

const composeServices = (file: string) =>
  parse(readFileSync(path(`deploy/compose/${file}`), "utf8"), { merge: true }).services;

it("the Compose file gives each replica a valid configuration without etcd", async () => {
  const services = composeServices("compose.yaml");
  for (const name of "abc") {
    const { join, servers } = await load("", services[name].environment);
    expect([join?.address.host, servers.has("etcd")]).toEqual([name, false]);
  }
});

it("etcd.yaml of Compose makes each replica serve etcd under its own name and on a port of this machine", async () => {
  const [services, added] = ["compose.yaml", "etcd.yaml"].map(composeServices);
  for (const [at, name] of [..."abc"].entries()) {
    const { servers } = await load("", { ...services[name].environment, ...added[name].environment });
    expect(servers.get("etcd")).toMatchObject({ listen: { host: "0.0.0.0", port: 2379 }, settings: { hosts: [name] } });
    expect(added[name].ports).toEqual([`127.0.0.1:${2379 + at}:2379`]);
  }
});

it("backups.yaml of Compose makes each replica keep backups and an archive on a volume", async () => {
  const [services, added] = ["compose.yaml", "backups.yaml"].map(composeServices);
  for (const name of "abc") {
    const { backup } = await load("", { ...services[name].environment, ...added[name].environment });
    expect(backup).toMatchObject({ directory: "/backups", archive: true });
    expect(added[name].volumes).toEqual(["backups:/backups"]);
  }
});
