// Runs the programs that use etcd against three replicas. The first run builds and installs them, which takes ten minutes.
import { parseArgs } from "node:util";
import { beginScope, endScope } from "@quorate/test-kit";
import { type ProcessCluster, quorateCommand } from "@quorate/test-kit/process-cluster";
import { seaweedfsSuite, traefikSuite, vaultSuite } from "./applications.ts";
import { startEtcd, startQuorate } from "./clusters.ts";
import { differentialSuite } from "./differential.ts";
import { etcdctlSuite } from "./etcdctl.ts";
import { apiserverSuite, migrationSuite } from "./kubernetes.ts";
import { patroniSuite } from "./patroni.ts";
import { restartsSuite } from "./restarts.ts";
import { storageSuite } from "./storage.ts";
import { Suite } from "./suite.ts";

const SUITES: Readonly<Record<string, (suite: Suite, requests: number) => Promise<void>>> = {
  etcdctl: etcdctlSuite,
  storage: storageSuite,
  apiserver: apiserverSuite,
  patroni: patroniSuite,
  migration: migrationSuite,
  traefik: traefikSuite,
  vault: vaultSuite,
  seaweedfs: seaweedfsSuite,
  restarts: restartsSuite,
  differential: differentialSuite,
};

const USAGE = `use: npm run test:etcd -- [--kill 0|1|2|3] [--control] [--requests N] [SUITE ...]

  SUITE         ${Object.keys(SUITES).join(", ")} (default: all)
  --kill N      the member that dies half way; 0: none (default: 3, which is the leader of etcd)
  --control     test etcd itself, to see that the suites can pass
  --requests N  for differential (default: 100000)`;

function readArguments() {
  try {
    const { positionals, values } = parseArgs({
      allowPositionals: true,
      options: {
        kill: { type: "string", default: "3" },
        control: { type: "boolean" },
        requests: { type: "string", default: "100000" },
      },
    });
    if (
      positionals.every((name) => name in SUITES) &&
      /^[0-3]$/.test(values.kill) &&
      /^[1-9]\d*$/.test(values.requests)
    )
      return { ...values, names: positionals.length > 0 ? positionals : Object.keys(SUITES) };
  } catch {
    // The usage follows.
  }
  console.error(USAGE);
  return process.exit(2);
}

const { control, kill, names, requests } = readArguments();
// All clusters share one bundle.
process.env["TEST_COMMAND"] = (await quorateCommand())[1];
const total = { passed: 0, failed: 0 };
for (const name of names) {
  console.log(`\n${name}`);
  beginScope();
  const clusters: ProcessCluster[] = [];
  const startAndKeep = async () => {
    const members = await startQuorate();
    clusters.push(members.cluster);
    return members;
  };
  const suite = new Suite({
    start: control ? startEtcd : startAndKeep,
    victim: kill === "0" ? undefined : Number(kill) - 1,
  });
  await SUITES[name]!(suite, Number(requests)).catch((error: Error) => suite.count(name, false, error.stack));
  // The declared steps must cover ordinary commands, because only they apply during an upgrade.
  for (const cluster of clusters) {
    const decisions = await cluster.counterDecisions().catch(String);
    suite.count("no counter has changed the cost of a command", decisions === 0, String(decisions));
  }
  await endScope();
  console.log(`${name}: ${suite.passed} of ${suite.passed + suite.failed}`);
  total.passed += suite.passed;
  total.failed += suite.failed;
}
await endScope();
console.log(`\n${total.passed} passed, ${total.failed} failed`);
process.exitCode = total.failed === 0 ? 0 : 1;
