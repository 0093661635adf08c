// Runs the shell blocks of the guides for etcd, with the `etcd` and `etcdctl` of this machine.
import { spawnSync } from "node:child_process";
import { freeOffset, isFree, startProcess } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { blocksOf, consoleExamples } from "./console-examples.ts";
import { openShell, readPage, type Shell } from "./page-shell.ts";

const START = "quorate start --config quorate.yaml";
const hasEtcd = ["etcd", "etcdctl"].every((program) => spawnSync(program, ["--help"]).error === undefined);

/**
 * Returns a free address for an etcd server. The test's shell reserves ports for five simulated hosts, and this function uses
 * those of hosts 4 and 5, which no test of this file starts.
 */
const spareAddress = (shell: Shell, index: number): string =>
  `127.0.0.1:${shell.port(7000 + 1000 * (index % 3), 4 + Math.floor(index / 3))}`;

const serve = (shell: Shell, folder: string, index = 0) =>
  shell.serve(START, { folder, machine: index + 1, env: { QUORATE_ETCD_LISTEN: spareAddress(shell, index) } });

it.runIf(hasEtcd)(
  "npm start -- --etcd prints lines that work, and the guide limits, closes and restores that cluster",
  async () => {
    const page = readPage("docs/etcd.md");
    const [start = "", retain = "", signIn = "", backUp = ""] = blocksOf(page);
    const etcdPorts = (offset: number): number[] => [2379, 2380, 2381].map((port) => port + offset);
    let offset = await freeOffset(3);
    while ((await Promise.all(etcdPorts(offset).map(isFree))).includes(false)) offset = await freeOffset(3);
    const shell = await openShell();
    const names = Object.fromEntries(etcdPorts(0).map((port) => [`:${port} `, `:${port + offset} `]));
    const local = await shell.serve(`${start} --replicas 3 --port-offset ${offset}`, {
      names: { "npm start --": "exec quorate local" },
      env: { QUORATE_REDIS_LISTEN: undefined, QUORATE_HTTP_LISTEN: undefined, QUORATE_PEERS_LISTEN: undefined },
      until: /Ctrl-C/,
    });
    for (const { line, output } of consoleExamples(page)) expect(await shell.run(line, { names })).toBe(output);
    const [, put, get] = /(etcdctl .*?) +then: (.*)/.exec(local.output())!;
    // The shell would replace an address that looks like one of a page.
    expect(await shell.run(`${put}\n${get}`.replaceAll("127.0.0.1", "localhost"))).toBe("OK\na\n1");

    const env = { ETCDCTL_ENDPOINTS: `127.0.0.1:${2379 + offset}`, QUORATE_URL: `http://127.0.0.1:${8001 + offset}` };
    expect(await shell.run(retain, { env })).toBe("OK");
    expect(await shell.run(signIn, { env })).toMatch(/Authentication Enabled\nOK/);
    expect(await shell.run("etcdctl --user web:battery-staple get color", { env, exitCode: 1 })).toContain(
      "permission denied",
    );
    await shell.run(backUp, { env });
    await local.stop();
    await serve(shell, "restored/a");
    const read = `etcdctl --endpoints ${spareAddress(shell, 0)} --user web:battery-staple get /shop/open -w json`;
    const { count, header } = JSON.parse(await shell.run(read));
    expect([count, header.revision > 1_000_000_000]).toEqual([1, true]);
  },
);

it.runIf(hasEtcd)("the certificate of the guide for Kubernetes writes etcd keys and nothing else", async () => {
  const [init = "", user = ""] = blocksOf(readPage("docs/etcd-kubernetes.md"));
  const shell = await openShell();
  await shell.run(init);
  await Promise.all([..."abc"].map((name, index) => serve(shell, `cluster/${name}`, index)));
  expect(await shell.run(user, { names: { "10.0.0.1:2379": spareAddress(shell, 0) } })).toMatch(/OK$/);
  const other = `${user.split("\n")[0]}\nunset QUORATE_TOKEN\nquorate call --cert kubernetes.crt --cert-key kubernetes.key GET a`;
  expect(await shell.run(other, { exitCode: EXIT.notAllowed })).toContain("NOPERM");
});

it.runIf(hasEtcd)("the keys of an etcd move in with their revisions, and back out", async () => {
  const [moveIn = "", moveOut = ""] = blocksOf(readPage("docs/etcd-migration.md"));
  const shell = await openShell();
  const [own, old, peer] = [0, 1, 2].map((index) => spareAddress(shell, index));
  const urls = ["--listen-client-urls", `http://${old}`, "--advertise-client-urls", `http://${old}`];
  startProcess(["etcd", "--data-dir", "old", ...urls, "--listen-peer-urls", `http://${peer}`], {
    cwd: shell.directory,
  });
  await shell.run("quorate init --members a=10.0.0.1:9001 --dir cluster --etcd");
  await serve(shell, "cluster/a");
  const etcdctl = (address: string | undefined, words: string) => shell.run(`etcdctl --endpoints ${address} ${words}`);
  const keysAt = async (address?: string) => JSON.parse(await etcdctl(address, 'get "" --prefix -w json')).kvs;

  const [, lease] = (await etcdctl(old, "lease grant 3600")).split(" ");
  for (const words of ["a 1", "a 2", `b 3 --lease ${lease}`]) await etcdctl(old, `put ${words}`);
  const names = { "old.example:2379": old!, "new.example:2379": old!, "10.0.0.1:2379": own! };
  const importer = await shell.serve(moveIn, { names, until: /equal to the source/ });
  await etcdctl(old, "put c 4");
  await importer.stop();
  await expect
    .poll(importer.output, { timeout: 60_000 })
    .toContain("both stores are equal at revision 5, with 1 leases");
  expect(await keysAt(own)).toEqual(await keysAt(old));

  await etcdctl(old, 'del "" --prefix');
  await shell.serve(`exec ${moveOut}`, { names, until: /^/ });
  await etcdctl(own, "put d 5");
  await expect.poll(() => etcdctl(old, 'get "" --prefix --print-value-only'), { timeout: 60_000 }).toBe("2\n3\n4\n5");
});
