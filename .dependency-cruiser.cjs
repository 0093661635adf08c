// The allowed imports. The manifests say it per package; these rules say it per folder. Biome rejects all cycles of
// imports that load a file (noImportCycles). In the packages of ACYCLIC, imports of types must not form cycles either.
const inside = (path) => `^packages/${path}`;
const API_TYPES = inside("client/src/base/api\\.ts");
const SUBSCRIBER_REPORTS = "^services/redis/src/pubsub/subscriber-reports\\.ts";
const ACYCLIC = "^(packages/(client|engine|machine|replica|server|node)/src|bench)/";
/** The folders of the machine, lowest first. */
const LAYERS = [
  "base",
  "store",
  "accounts",
  "cluster",
  "access",
  "keys",
  "run",
  "queries",
  "features",
  "waiting",
  "authoring",
];
/** The folders of the replica, lowest first. */
const REPLICA_LAYERS = [
  "base",
  "crypto",
  "transport",
  "backup-format",
  "disk",
  "backup",
  "members",
  "telemetry",
  "fatal-work",
  "ports",
  "report",
];

/** Of the workspace, the source files at `path` may import only the files at `allowed`. */
const only = (name, path, allowed) => ({
  name,
  severity: "error",
  from: { path, pathNot: "\\.test\\.ts$" },
  to: { path: "^(packages|services)/", pathNot: [...allowed, "/node_modules/"] },
});

module.exports = {
  forbidden: [
    {
      name: "core-stands-alone",
      comment: "It has no dependency: no package, no Node module.",
      severity: "error",
      from: { path: inside("core/src/"), pathNot: "\\.test\\.ts$" },
      to: { pathNot: inside("core/src/") },
    },
    {
      name: "the-counters-stand-alone",
      comment: "All counted code imports them, also in browsers.",
      severity: "error",
      from: { path: inside("counters/src/"), pathNot: "\\.test\\.ts$" },
      to: { pathNot: inside("counters/src/") },
    },
    {
      name: "lua-knows-only-the-counters",
      severity: "error",
      from: { path: inside("lua/src/"), pathNot: "\\.test\\.ts$" },
      to: { pathNot: inside("(counters|lua)/src/") },
    },
    {
      name: "http2-stands-alone",
      comment: "It takes bytes and returns bytes: it has no socket, and knows nothing of etcd.",
      severity: "error",
      from: { path: "^services/etcd/src/http2/" },
      to: { pathNot: "^services/etcd/src/http2/" },
    },
    {
      name: "engine-knows-only-core",
      comment: "The engine is pure: it reaches disks, links, clocks and the state machine through its ports.",
      severity: "error",
      from: { path: inside("engine/src/"), pathNot: "\\.test\\.ts$" },
      to: { pathNot: [inside("engine/src/"), inside("core/src/index\\.ts")] },
    },
    only("evm-knows-only-the-counters", "^packages/evm/src/", [inside("(counters|evm)/")]),
    only("the-kernel-knows-no-service", "^packages/machine/src/", [inside("(core|counters|machine)/")]),
    ...LAYERS.map((layer, at) =>
      only(`${layer}-knows-only-lower-folders`, inside(`machine/src/${layer}/`), [
        inside("(core|counters)/"),
        inside(`machine/src/(${LAYERS.slice(0, at + 1).join("|")})/`),
      ]),
    ),
    {
      name: "queries-get-only-the-view",
      comment: "A query must not reach the parts that keep or write the state of the commits.",
      severity: "error",
      from: { path: inside("machine/src/queries/"), pathNot: "\\.test\\.ts$" },
      to: { path: inside("machine/src/(keys/flusher|store/(digests|record-cache|memory-store))\\.ts") },
    },
    only("server-knows-no-service", "^packages/server/src/", [inside("(core|machine|server)/"), API_TYPES]),
    only("replica-knows-no-service", "^packages/replica/src/", [
      inside("(core|engine|machine|server|replica)/"),
      API_TYPES,
    ]),
    ...REPLICA_LAYERS.map((layer, at) =>
      only(`replica-${layer}-knows-only-lower-folders`, inside(`replica/src/${layer}/`), [
        inside("(?!replica/)"),
        inside(`replica/src/(${REPLICA_LAYERS.slice(0, at + 1).join("|")})/`),
      ]),
    ),
    only("sim-is-pure", "^packages/sim/src/", [
      inside("(core|counters|engine|machine|sim)/"),
      "^services/[^/]+/src/module/",
      SUBSCRIBER_REPORTS,
    ]),
    only("pubsub-knows-no-server", "^services/redis/src/pubsub/", [
      "^services/redis/src/(module|pubsub)/",
      inside("(core|machine|server)/"),
    ]),
    only("the-reports-of-subscribers-are-pure", SUBSCRIBER_REPORTS, [
      "^services/redis/src/module/",
      inside("(core|machine)/"),
    ]),
    // `$1` is the service of the importing file.
    only("a-service-knows-no-other-service", "^services/([^/]+)/src/", [
      "^services/$1/",
      inside("(core|counters|evm|lua|machine|server)/"),
      API_TYPES,
    ]),
    {
      name: "a-service-gets-only-the-host",
      comment: "The internals of the kernel give access to savepoints, tenants and the budget.",
      severity: "error",
      from: { path: "^services/[^/]+/src/", pathNot: "\\.test\\.ts$" },
      to: { path: inside("machine/src/internals\\.ts") },
    },
    only("a-module-is-deterministic", "^services/([^/]+)/src/module/", [
      "^services/$1/src/module/",
      inside("(core|counters|evm|lua|machine)/"),
    ]),
    {
      name: "client-imports-no-other-package",
      comment: "The client runs in browsers.",
      severity: "error",
      from: { path: inside("client/src/(?!receipts/|audit/|light/)"), pathNot: "\\.test\\.ts$" },
      to: { path: "^(packages|services)/", pathNot: inside("client/src/(?!receipts/|audit/|light/)") },
    },
    only("verifiers-know-only-core", inside("client/src/(receipts|audit)/"), [inside("(client|core)/src/")]),
    only("the-light-client-knows-only-core-and-evm", inside("client/src/light/"), [inside("(client|core|evm)/src/")]),
    {
      name: "no-cycles",
      severity: "error",
      from: { path: [ACYCLIC, "^services/redis/src/pubsub/"] },
      to: { circular: true },
    },
    {
      name: "no-cycles-of-folders",
      severity: "error",
      scope: "folder",
      // These import core, whose tests lead through the test kit to their users in `node`. The rule above covers their files.
      from: { path: ACYCLIC, pathNot: inside("(client/src/(receipts|audit|light)|machine|replica|node)") },
      to: { circular: true },
    },
    {
      name: "no-import-from-a-parent-folder",
      comment: "A folder imports its subfolders, so this would be a cycle. The rule above does not see such cycles.",
      severity: "error",
      from: { path: "^(packages/client/src|bench/cluster|bench)/[^/]+/" },
      to: { path: "^$1/[^/]+$" },
    },
    {
      name: "through-the-package-name",
      comment: "A package is imported by its name, never by a path into its folders.",
      severity: "error",
      from: { path: "^(packages|services)/([^/]+)/" },
      to: {
        path: "^(packages|services)/[^/]+/src/",
        pathNot: "^$1/$2/",
        dependencyTypes: ["local"],
        dependencyTypesNot: ["aliased"],
      },
    },
    {
      name: "sources-stay-in-src",
      comment: "The build compiles only the folder src of a package.",
      severity: "error",
      from: { path: "^(packages|services)/([^/]+)/src/", pathNot: "\\.test\\.ts$|^packages/test-kit/" },
      to: { pathNot: "^$1/$2/src/", dependencyTypes: ["local"], dependencyTypesNot: ["aliased"] },
    },
    {
      name: "no-orphans",
      severity: "error",
      from: { orphan: true, pathNot: "(\\.test|\\.d|bin|index)\\.m?ts$" },
      to: {},
    },
  ],
  options: {
    parser: "swc",
    tsPreCompilationDeps: true,
    // The parser does not read JSX.
    exclude: { path: "/dist/|/testdata/|/\\.run/|packages/console/" },
    doNotFollow: { path: "node_modules" },
    tsConfig: { fileName: "tsconfig.base.json" },
    enhancedResolveOptions: {
      exportsFields: ["exports"],
      conditionNames: ["@quorate/source", "import", "types"],
      extensions: [".ts", ".js"],
    },
  },
};
