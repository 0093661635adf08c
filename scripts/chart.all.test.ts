// Lints and renders the Helm chart. `npm run test:kubernetes` installs it.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { loadConfig } from "../packages/node/src/config/load-config.ts";

const path = (name: string) => fileURLToPath(new URL(`../${name}`, import.meta.url));
const CHART = path("deploy/helm/quorate");
const HELM = [path(".campaign/helm/bin/helm")].find(existsSync) ?? "helm";
const OWN_SECRETS = "existingSecret=own,tls.existingSecret=own-tls";
const EVERYTHING = `${OWN_SECRETS},clusterId=${"a".repeat(32)},hosts={db.example},backups.existingClaim=b,backups.restore=r,metrics.serviceMonitor.enabled=true,antiAffinity=required,config.log.level=debug,podLabels.a=b,nodeSelector.a=b,extraEnv[0].name=A,extraEnv[0].value=b`;

const helm = (...args: string[]) => spawnSync(HELM, args, { encoding: "utf8" });

function render(values: string) {
  const { status, stderr, stdout } = helm("template", "db", CHART, "--set", `image=quorate,${values}`);
  expect(status, stderr).toBe(0);
  const documents = parseAllDocuments(stdout);
  expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
  const objects = documents.map((document) => document.toJS());
  return (kind: string) => objects.find((object) => object?.kind === kind);
}

async function load(yaml: string, env: Readonly<Record<string, string>>) {
  const directory = temporaryDirectory("chart");
  writeFileSync(join(directory, "quorate.yaml"), yaml);
  return (await loadConfig({ file: "quorate.yaml", env, flags: new Map(), directory })).config;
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
      const object = render(values);
      const { data } = object("ConfigMap");
      const variables: { name: string; value?: string }[] = object("StatefulSet").spec.template.spec.containers[0].env;
      const member = "db-quorate-2";
      const env = Object.fromEntries(
        variables.map(({ name, value = "" }) => [name, value.replace("$(QUORATE_MEMBER)", member)]),
      );
      const config = await load(data["quorate.yaml"], {
        ...env,
        QUORATE_MEMBER: member,
        QUORATE_JOIN_FOUNDERS: data.founders,
      });
      expect(config.join?.founders.get(member)).toEqual(config.join?.address);
      expect([config.access, config.insecure]).toEqual(["users", values === "tls.enabled=false"]);
    },
  );

  it("keeps the pod template when it scales, and makes no Secret if both exist", () => {
    const [three, five] = [render(`${OWN_SECRETS},replicas=3`), render(`${OWN_SECRETS},replicas=5`)];
    expect(five("StatefulSet").spec.template).toEqual(three("StatefulSet").spec.template);
    expect(five("ConfigMap").data.founders.split(",")).toHaveLength(5);
    expect(five("Secret")).toBeUndefined();
  });
});

it("the Compose file gives each replica a valid configuration", async () => {
  const { services } = parse(readFileSync(path("deploy/compose/compose.yaml"), "utf8"), { merge: true });
  for (const name of "abc") expect((await load("", services[name].environment)).join?.address.host).toBe(name);
});
