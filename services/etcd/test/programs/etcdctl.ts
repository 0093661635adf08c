// etcdctl and the JSON gateway: keys, transactions, watches, leases, locks and users.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pause } from "@quorate/test-kit";
import type { Suite } from "./suite.ts";
import { etcdctl } from "./tools.ts";

type Claims = readonly (readonly [claim: string, expected: RegExp, line: string, input?: string])[];

const KEYS: Claims = [
  ["an empty store has revision 1", /"revision":1\b/, "get none -w json"],
  ["put", /^OK$/, "put /a 1"],
  ["put returns the previous value", /^OK \/a 1$/, "put /a 2 --prev-kv"],
  ["get returns both revisions and the version", /"create_revision":2,"mod_revision":3,"version":2/, "get /a -w json"],
  ["get reads an old revision", /^\/a 1$/, "get /a --rev 2"],
  ["get refuses a future revision", /required revision is a future revision/, "get /a --rev 99"],
  [
    "a transaction runs its success branch",
    /^SUCCESS OK OK \/b 3$/,
    "txn",
    'value("/a") = "2"\n\nput /b 3\nput /c 1\nget /b\n\n\n',
  ],
  ["a transaction uses one revision", /"revision":4\b/, "get none -w json"],
  ["a transaction runs its failure branch", /^FAILURE \/a 2$/, "txn", 'mod("/a") = "1"\n\nput /a 9\n\nget /a\n\n'],
  ["a missing key fails each comparison of its value", /^FAILURE/, "txn", 'value("/none") != "x"\n\n\n\n'],
  ["a transaction refuses two writes of one key", /duplicate key given/, "txn", "\nput /d 1\nput /d 2\n\n\n"],
  ["del counts a missing key as 0", /^0$/, "del /none"],
  ["requests without a change use no revision", /"revision":4\b/, "get none -w json"],
  ["count ignores the limit", /"more":true,"count":3/, "get / --prefix --limit 1 -w json"],
  ["get sorts by value", /^3 2 1$/, "get / --prefix --sort-by VALUE --order DESCEND --print-value-only"],
  ["get reads from a key on", /^\/b \/c$/, "get /b --from-key --keys-only"],
  ["a serializable read works", /^\/a [12]$/, "get /a --consistency s"],
  ["del removes a range", /^2 \/b 3 \/c 1$/, "del /b /d --prev-kv --range"],
  [
    "a watch replays history",
    /^PUT \/a 1 PUT \/a 2 PUT \/b 3 PUT \/c 1 DELETE \/b DELETE \/c/,
    "watch / --prefix --rev 2",
  ],
  ["a watch sends previous values", /^PUT \/a 1 \/a 2$/, "watch /a --rev 3 --prev-kv"],
  ["compact", /compacted revision 5/, "compact 5 --physical"],
  ["get refuses a compacted revision", /required revision has been compacted/, "get /a --rev 4"],
  ["a watch refuses a compacted revision", /required revision has been compacted/, "watch /a --rev 4"],
  ["deletions at the revision of the compaction remain", /^DELETE \/b DELETE \/c/, "watch / --prefix --rev 5"],
  ["a value of 1.4 MB fits", /^OK$/, "put /large", "x".repeat(1_400_000)],
  ["a value of 1.7 MB does not fit", /etcdserver: request is too large/, "put /large", "x".repeat(1_700_000)],
  ["endpoint status names a leader", /"leader":[1-9]/, "endpoint status -w json"],
  ["all members have one hash", /^\S+, (\d+), 6( \S+, \1, 6){2}$/, "endpoint hashkv --rev 6"],
  ["there is no alarm", /^$/, "alarm list"],
];

const TXN =
  '{"retry":null,"compare":[{"target":"CREATE","create_revision":0,"key":"L2c="}],"success":[{"request_put":{"key":"L2c="}}]}';
/**
 * The checks of etcd's JSON gateway. Each entry has a description, the pattern that the response must match, the URL path, and
 * optionally the request body.
 */
const GATEWAY: Claims = [
  ["the gateway reports a version", /"etcdserver":"3\.\d+\.\d+"/, "version"],
  [
    "the gateway writes numbers as texts",
    /"version":"2", ?"value":"Mg==".*"count":"1".* 200$/,
    "v3/kv/range",
    '{"key":"L2E="}',
  ],
  ["the gateway omits default values", /^\{"header":\{[^}]*\}\} 200$/, "v3/kv/range", '{"key":"bm9uZQ=="}'],
  ["the gateway ignores unknown fields", /"succeeded":true/, "v3/kv/txn", TXN],
  [
    "the gateway streams a watch",
    /"created":true.*"events":/,
    "v3/watch",
    '{"create_request":{"key":"L2c=","start_revision":6}}',
  ],
  [
    "the gateway maps errors",
    /"etcdserver: requested lease not found".* 404$/,
    "v3/kv/put",
    '{"key":"L2c=","lease":"7"}',
  ],
];

const USERS = ["user add root:one", "role add root", "user grant-role root root", "user add app:two", "role add app"];
const AUTH: Claims = [
  ["auth enable", /Authentication Enabled/, "auth enable"],
  ["a request without a user fails", /user name is empty/, "get /a"],
  ["a wrong password fails", /authentication failed/, "--user app:wrong get /app/a"],
  ["a user writes inside its prefix", /^OK$/, "--user app:two put /app/a 1"],
  ["a user cannot read outside its prefix", /permission denied/, "--user app:two get /a"],
  ["auth disable", /Authentication Disabled/, "--user root:one auth disable"],
];

/** How long a streaming command such as `watch` runs before it is stopped, because it never ends by itself. */
const STREAM_SECONDS = 3;

export async function etcdctlSuite(suite: Suite): Promise<void> {
  const members = await suite.options.start();
  suite.env["ETCDCTL_ENDPOINTS"] = members.urls.join(",");
  const command = (line: string): string[] => [etcdctl(), ...line.split(" ")];
  const ctl = (line: string, input = ""): Promise<string> =>
    suite.line(command(line), { input, timeoutMs: 1000 * (/^watch|^elect/.test(line) ? STREAM_SECONDS : 60) });
  const curl = (path: string, body?: string): Promise<string> =>
    suite.line([
      "curl",
      "-sm",
      String(STREAM_SECONDS),
      "-w",
      " %{http_code}",
      `${members.urls[0]}/${path}`,
      ...(body ? ["-d", body] : []),
    ]);
  const checkAll = async (claims: Claims, run: typeof curl): Promise<void> => {
    for (const [claim, expected, line, input] of claims) await suite.check(claim, expected, () => run(line, input));
  };

  await checkAll(KEYS, ctl);
  await checkAll(GATEWAY, curl);
  await suite.check("member list names client addresses", new RegExp(members.urls[0]!), () => ctl("member list"));
  await suite.check("snapshot save accepts the snapshot", /Snapshot saved/, () =>
    suite.line(["env", `ETCDCTL_ENDPOINTS=${members.urls[0]}`, ...command("snapshot save snapshot.db")]),
  );

  const watch = suite.background("watch", command("watch /live --prefix --rev 8"));
  const [, lease] = (await ctl("lease grant 5")).split(" ");
  for (const entry of ["1 x", "2 y"]) await ctl(`put /live/${entry} --lease ${lease}`);
  await suite.check("a lease lists its keys", /TTL\(5s\).*\/live\/[12] \/live\/[12]/, () =>
    ctl(`lease timetolive ${lease} --keys`),
  );
  const renewals = suite.background("renewals", command(`lease keep-alive ${lease}`));
  await suite.fault(members);
  await pause(7000);
  await suite.check("keep-alive extends a lease", /^\/live\/1 x/, () => ctl("get /live/1"));
  renewals.child.kill();
  const events = (): string => watch.read().replace(/^\{.*/gm, "").replace(/\s+/g, " ").trim();
  const once = /^PUT \/live\/1 x PUT \/live\/2 y DELETE \/live\/1 DELETE \/live\/2$/;
  await suite.check("the end of a lease deletes its keys, and the watch reports each event once", once, events, 15);

  const counter = join(suite.folder, "counter");
  writeFileSync(counter, "0");
  const increment = [...command("lock /lock -- sh -c"), "n=$(cat counter); sleep 0.1; echo $((n + 1)) >counter"];
  await Promise.all([1, 2, 3, 4, 5].map(() => suite.line(increment)));
  await suite.check("a lock excludes other holders", /^5\n$/, () => readFileSync(counter, "utf8"));
  suite.background("candidate", command("elect /election first"));
  await suite.check("an election has a leader", /\/election\/[0-9a-f]+ first/, () => ctl("elect -l /election"), 15);

  for (const line of [...USERS, "role grant-permission app --prefix readwrite /app/", "user grant-role app app"])
    await ctl(line);
  await checkAll(AUTH, ctl);
}
