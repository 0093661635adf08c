// `quorate init` and `quorate restore`: create the keys, the genesis and a folder for each member of a new cluster. A restored
// one starts with the content of a backup.

import { resolve } from "node:path";
import { type Command, Option } from "@commander-js/extra-typings";
import { checkLevel, defaultCrash, printTolerance, STAKE_TOTAL_MAX, stakeWords, totalStake } from "@quorate/core";
import { checkBackup } from "@quorate/replica";
import { isLoopback, parseAddress, printAddress } from "@quorate/server";
import { ADMIN_KEY_FILE, AUTHORITY_FILES, isHost, type SecureOptions, TOKEN_FILE } from "../config/credentials.ts";
import { readEncryptionKeys } from "../config/encryption-keys.ts";
import {
  CONFIG_FILE,
  checkEmpty,
  chooseLanes,
  listenHost,
  localServers,
  makeCluster,
  type NewClusterOptions,
  type NewMember,
  OPERATOR_KEY_FILE,
  printServers,
} from "../config/new-cluster.ts";
import { isMemberName } from "../config/settings.ts";
import { SERVERS, type ServerFlags, serversWith } from "../services/services.ts";
import { catalogOf, namesFolder, timeOrCommit } from "./archive/place.ts";
import { rewind } from "./archive/rewind.ts";
import { UsageError } from "./base/exit-code.ts";
import { type Context, commandName } from "./base/io.ts";
import { servicesWithLedger } from "./base/ledger-option.ts";
import { MISSING_BACKUPS } from "./base/missing-backups.ts";
import {
  checkOneForEach,
  HEAP_MIB_HELP,
  heapMib,
  JSON_HELP,
  list,
  operatorKey,
  operatorsOf,
  REGIONS_HELP,
  region,
  STEP_RATE_HELP,
  stepRate,
  text,
  VALUE_MIB_HELP,
  valueMib,
  wholeNumber,
} from "./base/options.ts";
import { temporaryFolder } from "./base/s3.ts";
import { memberColumns, printSize, printWindow } from "./base/text.ts";
import { hostName, readAuthority, userName } from "./certificate.ts";
import { keySourceOf, withKeyOptions } from "./encryption.ts";
import { PEER_PORT } from "./local/cluster-files.ts";

const namesOf = (flags: ServerFlags): readonly string[] => serversWith(flags).map(({ name }) => name);

export function addInit(program: Command, context: Context): void {
  const command = program
    .command("init")
    .description("create the keys, the genesis and the configuration of a new cluster");
  withClusterOptions(command)
    .option("--ledger <file>", "add a ledger with the chain id and the allocations of this JSON file", text)
    .option("--standard-contracts", "with --ledger: add the CREATE2 deployer and Multicall3 at their usual addresses")
    .addHelpText(
      "after",
      `
Files:
  DIR/genesis.json      the parameters that all members share; not secret
  DIR/NAME/             everything that member NAME needs: copy the folder to its machine, then delete it here
    ${CONFIG_FILE}        configuration; its paths are relative to this folder
    genesis.json        a copy of the genesis
    key.pem             private key, mode 600: keep it secret
    data/               data directory; start never creates one, so that a lost disk is noticed

  With --byzantine also, unless you give --operators or the ledger has stake:
  DIR/${OPERATOR_KEY_FILE}      the key of the only operator, mode 600: it approves changes of the members and of the level

  With --secure also:
  DIR/admin.token       the secret of the administrator, mode 600; the genesis has only its hash
  DIR/admin.key         with --byzantine instead: the key of the administrator, mode 600; see docs/byzantine-access.md
  DIR/ca.crt            the authority that clients must trust; not secret
  DIR/ca.key            its key, mode 600: it issues certificates for any replica and user
  DIR/NAME/tls.crt      the certificate of the member's servers, with tls.key and ca.crt

  Nothing is overwritten. Servers listen on 127.0.0.1, or with --secure on all addresses:
  ${SERVERS.map(({ isOptional, localPort, name, title }) => `${title} at ${localPort + 1}${isOptional ? ` with --${name}` : ""}`).join(", ")}.
  Further members on the same host get the following ports, in order.

${REGIONS_HELP}
  Name the nearest one for each member. quorate plan --regions shows the latencies; see docs/regions.md.

--json prints one object:
  { clusterId, directory, window, members: [{ name, stake, config, peer, ${namesOf({}).join(", ")} }] }
  With --etcd, each member also has etcd.
  With --secure, it also has { admin, tokenFile, caFile }, with --byzantine keyFile instead of tokenFile.
  If the command has created ${OPERATOR_KEY_FILE}, the object also has operatorKeyFile.

Examples:
  quorate init --members a=10.0.0.1:9001,b=10.0.0.2:9001,c=10.0.0.3:9001 --dir cluster --secure
  quorate start --config cluster/a/${CONFIG_FILE}`,
    )
    .action(async ({ ledger, standardContracts, ...options }) =>
      createCluster(options, context, { services: await servicesWithLedger(ledger, standardContracts) }),
    );
}

/** TLS is a setting of each replica, so a backup does not show whether its cluster had TLS. */
const WITHOUT_TLS = `warning: the new cluster serves clients without TLS, and only on 127.0.0.1.
If the old cluster had TLS, restore again with --secure --authority DIR, where DIR has the old ca.crt and ca.key.
`;

export function addRestore(program: Command, context: Context): void {
  const command = program
    .command("restore")
    .description("create a new cluster with the content of a backup, or with the state at an earlier time")
    .argument("<place>", "a file that quorate backup wrote, or the folder of the scheduled backups", text);
  withKeyOptions(withClusterOptions(command))
    .option(
      "--until <time|commit>",
      "the last time or commit to restore (default: the newest in a folder)",
      timeOrCommit,
    )
    .addHelpText(
      "after",
      `
With a folder or with --until, the command chooses a scheduled backup, and replays the archive of the later commits. TMPDIR
needs space for about four times the backup. quorate archive finds the time or the commit.

The new cluster has the keys, users, locks, sessions, ledger and feature level of the backup, and new members and keys of
members. Its folder of each member also contains the backup, which the member reads at its first start.
If this version no longer supports the level of the backup, the cluster gets the lowest supported level.
Without --value-mib, the largest value has the same size as in the old cluster.
A step rate that a vote has set is part of the backup, and replaces that of --step-rate.
A backup has no settings of replicas: without --secure, the new cluster serves clients without TLS.
It also makes no scheduled backups; if the old cluster had them, this command, explain and an alert say so.
With --secure, the new administrator replaces a user of the same name in the backup. Add --authority with the
folder of the old cluster, so that clients keep their ca.crt and their certificates.
An encrypted backup needs its key. Each member then gets that option as a setting, and encrypts its data.
With a key, a backup without encryption is refused; see quorate encryption backups --help.
See quorate init --help for the options and the files.

Examples:
  quorate restore monday.backup --members a=10.0.0.1:9001,b=10.0.0.2:9001,c=10.0.0.3:9001 --dir cluster
  quorate restore /backups --until 2027-01-31T12:00:00Z --members a=10.0.0.1:9001 --dir cluster`,
    )
    .action(async (place, { until, ...options }) => {
      const encryption = keySourceOf(options, context);
      const keys = encryption && (await readEncryptionKeys(encryption, context.env));
      const restore = async (path: string, name?: string): Promise<void> => {
        const { bytes, facts, hash } = await checkBackup(path, keys);
        checkLevel(facts.level);
        if (options.byzantine > 0 && facts.lacksKeyAdministrator === true && options.secure !== true)
          throw new UsageError(
            "the backup has users, but no administrator with a key, which Byzantine mode needs; add --secure",
          );
        if (name !== undefined) context.stderr(`${name}: ${printSize(bytes)} of ${facts.time}\n`);
        await createCluster(options, context, {
          backup: { ...facts, path, hash },
          services: facts.services,
          encryption,
        });
        if (options.secure !== true) context.stderr(WITHOUT_TLS);
        if (facts.expectsBackups === true) context.stderr(MISSING_BACKUPS);
      };
      if (until === undefined && !namesFolder(place)) return await restore(place, place);
      // A replay can take long, so a mistake in the options must show before it.
      await checkOptions(options);
      const catalog = await catalogOf(place, options, context);
      const { path: folder, remove } = temporaryFolder(context);
      try {
        await restore(await rewind({ catalog, until, keys, folder }, context));
      } finally {
        remove();
      }
    });
}

async function checkOptions(options: ClusterOptions): Promise<void> {
  operatorsOf(options);
  readMembers(options.members, (await secureOptions(options)) !== undefined, options, options.stakes);
  if (namesFolder(options.dir)) await checkEmpty(resolve(options.dir));
}

function withClusterOptions<Args extends unknown[]>(command: Command<Args>) {
  return command
    .requiredOption("--members <a=HOST:PORT,...>", "name and peer address of each member", list(text))
    .requiredOption("--dir <dir>", "where to write; must be new or empty", text)
    .option("--secure", "create an administrator and certificates, and let the servers listen on all addresses")
    .option("--etcd", "also serve the etcd API")
    .option("--admin <name>", "with --secure: the name of the administrator (default: admin)", userName)
    .option(
      "--hosts <name,...>",
      "with --secure: additional host names of all members, such as the name of a load balancer",
      list(hostName),
    )
    .option(
      "--authority <dir>",
      "with --secure: keep the authority (ca.crt, ca.key) of this folder of an earlier cluster",
      text,
    )
    .option("--crash <stake>", "stake that may crash (default: the most that --byzantine allows)", wholeStake)
    .option("--byzantine <stake>", "stake that may be Byzantine", wholeStake, 0)
    .option(
      "--operators <key,...>",
      `the keys whose vote administers the cluster (default with --byzantine: a new key, DIR/${OPERATOR_KEY_FILE})`,
      list(operatorKey),
    )
    .option("--operator-threshold <keys>", "how many of them must approve (default: a majority)", wholeNumber(1, 100))
    .option("--stakes <3,1,1>", "stake of each member (default: 1 each)", list(wholeNumber(1, STAKE_TOTAL_MAX)))
    .option("--regions <a,b,c>", "region of each member; distant regions get a window and lanes", list(region))
    .addOption(
      new Option("--durability <level>", "where a write is stored before it is acknowledged")
        .choices(["fsync", "os", "memory"] as const)
        .default("fsync" as const),
    )
    .option("--value-mib <MiB>", VALUE_MIB_HELP, valueMib)
    .option("--step-rate <steps>", STEP_RATE_HELP, stepRate)
    .option("--heap-mib <MiB>", HEAP_MIB_HELP, heapMib)
    .option("--json", JSON_HELP);
}

type ClusterOptions = ReturnType<ReturnType<typeof withClusterOptions>["opts"]>;

async function createCluster(
  { members: words, stakes, byzantine, durability, dir, json, ...options }: ClusterOptions,
  context: Context,
  content: Pick<NewClusterOptions, "backup" | "encryption" | "services">,
): Promise<void> {
  const directory = resolve(dir);
  const secure = await secureOptions(options);
  const members = readMembers(words, secure !== undefined, options, stakes);
  const crash = options.crash ?? defaultCrash(totalStake(members.map(({ stake }) => stake)), byzantine);
  const fault = { crash, byzantine };
  const {
    clusterId,
    operators,
    window = 1,
  } = await makeCluster({
    directory,
    members,
    fault,
    regions: options.regions,
    operators: operatorsOf(options),
    durability,
    secure,
    valueMib: options.valueMib,
    stepRate: options.stepRate,
    heapMib: options.heapMib,
    ...content,
  });
  const written = members.map(({ name, stake, peer, servers }) => ({
    name,
    stake,
    peer: printAddress(peer),
    ...printServers({ servers }),
    config: `${directory}/${name}/${CONFIG_FILE}`,
  }));
  const files = secure && {
    admin: secure.admin,
    ...(byzantine > 0 ? { keyFile: `${directory}/${ADMIN_KEY_FILE}` } : { tokenFile: `${directory}/${TOKEN_FILE}` }),
    caFile: `${directory}/${AUTHORITY_FILES}.crt`,
  };
  const operatorKeyFile = operators && !options.operators ? `${directory}/${OPERATOR_KEY_FILE}` : undefined;
  if (json) {
    context.stdout(
      `${JSON.stringify({ clusterId, directory, window, members: written, ...files, operatorKeyFile })}\n`,
    );
    return;
  }
  // `quorate local` sets the addresses itself, so it fits only members that already have those.
  const isLocal =
    secure === undefined &&
    members.every(({ peer }, index) => printAddress(peer) === `127.0.0.1:${PEER_PORT + index + 1}`);
  const start = isLocal
    ? [
        "Start all members on this machine:",
        `  ${commandName(context.env)} local --dir ${shellWord(directory)}${options.etcd ? " --etcd" : ""}`,
      ]
    : [
        "Copy each folder to the machine of its member, keep the mode of the key, and delete the folder here:",
        ...members.map(({ name }) => `  ${directory}/${name}`),
        "Then start each member:",
        `  quorate start --config ${CONFIG_FILE}`,
      ];
  const longLinks = [...chooseLanes(members, options.regions).values()].flat().length / 2;
  const lanes =
    longLinks === 0
      ? "none, because the regions are near"
      : `on ${longLinks} of ${(members.length * (members.length - 1)) / 2} links; they hide lost packets, and send up to five times the bytes`;
  const lines = [
    `cluster ${clusterId}: ${members.length} members, ${printTolerance(members, fault)}`,
    ...(options.regions === undefined ? [] : [`window: ${printWindow(window)}`, `lanes: ${lanes}`]),
    "",
    ...memberColumns(
      [
        ["member", "stake", "peers", ...namesOf(options)],
        ...members.map(({ name, stake, peer, servers }) => [
          name,
          String(stake),
          ...[peer, ...Object.values(servers)].map(printAddress),
        ]),
      ],
      stakeWords(members).isWeighted,
    ),
    "",
    ...start,
    ...(files === undefined ? [] : connectLines(members[0]!, directory, files)),
    ...(operatorKeyFile === undefined ? [] : operatorLines(operatorKeyFile)),
    "",
  ];
  context.stdout(lines.join("\n"));
}

async function secureOptions({
  admin,
  authority,
  hosts,
  secure,
}: Pick<ClusterOptions, "admin" | "authority" | "hosts" | "secure">): Promise<SecureOptions | undefined> {
  if (secure) {
    const kept = authority === undefined ? undefined : await readAuthority(authority);
    return { admin: admin ?? "admin", hosts: hosts ?? [], authority: kept };
  }
  if ((admin ?? hosts ?? authority) !== undefined)
    throw new UsageError("--admin, --hosts and --authority need --secure; add it");
  return undefined;
}

const shellWord = (path: string): string => (/^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`);

const operatorLines = (keyFile: string): readonly string[] => [
  `The key of the only operator is ${keyFile}. It gives full control: keep it secret, and give it to no member.`,
  "Keep a copy. Without this key, you can neither change the members nor raise the feature level.",
];

function connectLines(
  { name, peer: { host }, servers }: NewMember,
  directory: string,
  {
    admin,
    caFile,
    keyFile,
    tokenFile = "",
  }: Readonly<Record<"admin" | "caFile", string> & { keyFile?: string; tokenFile?: string }>,
): readonly string[] {
  const url = `https://${printAddress({ host, port: servers["http"]!.port })}`;
  if (keyFile !== undefined)
    return [
      `When a quorum runs, connect as the administrator ${admin}, and give each member a user for its Redis programs:`,
      `  export QUORATE_URL=${shellWord(url)} QUORATE_CACERT=${shellWord(caFile)} QUORATE_USER=${admin} QUORATE_USER_KEY=${shellWord(keyFile)}`,
      `  quorate call USER.SET ${name}-app MEMBER ${name} PASSWORD SECRET +@all -@dangerous +info +role`,
      `Keep ${ADMIN_KEY_FILE} and ${AUTHORITY_FILES}.key of ${directory} secret, and give them to no member.`,
    ];
  return [
    `When a quorum runs, connect as the administrator ${admin}:`,
    `  export QUORATE_URL=${shellWord(url)} QUORATE_CACERT=${shellWord(caFile)} QUORATE_TOKEN="$(cat ${shellWord(tokenFile)})"`,
    "  quorate status",
    `  REDISCLI_AUTH="$QUORATE_TOKEN" redis-cli --tls --cacert "$QUORATE_CACERT" -h ${host} -p ${servers["redis"]!.port} PING`,
    `Keep ${TOKEN_FILE} and ${AUTHORITY_FILES}.key of ${directory} secret: each gives full access. No member needs them.`,
  ];
}

const wholeStake = wholeNumber(0, STAKE_TOTAL_MAX);

function readMembers(
  words: readonly string[],
  isSecure: boolean,
  flags: ServerFlags & Pick<NewClusterOptions, "regions">,
  stakes: readonly number[] = words.map(() => 1),
): readonly NewMember[] {
  checkOneForEach(words.length, { stakes, regions: flags.regions });
  const hosts: string[] = [];
  return words.map((word, index) => {
    const [, name = "", address = ""] = /^([^=]*)=(.*)$/.exec(word) ?? [];
    const peer = parseAddress(address);
    if (!isMemberName(name) || peer === undefined || peer.port === 0 || (isSecure && !isHost(peer.host))) {
      throw new UsageError(
        `--members takes name=host:port for each, as in a=10.0.0.1:9001, not ${JSON.stringify(word)}`,
      );
    }
    // Members on the same host need different ports.
    const host = isLoopback(peer.host) ? "localhost" : peer.host;
    hosts.push(host);
    const number = hosts.filter((other) => other === host).length;
    return {
      name,
      stake: stakes[index]!,
      peer,
      servers: localServers(number, flags, isSecure ? listenHost(peer.host) : undefined),
    };
  });
}
