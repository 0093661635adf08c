// Users, tenants, backups, suspended work, locks, sessions and timers. The replica decides what the signed-in user may see and do.
import { signal, useSignal } from "@preact/signals";
import type { ClientsReport, JsonReply, JsonWord } from "@quorate/client/api";
import { toHex } from "@quorate/core";
import { useEffect } from "preact/hooks";
import { download, fieldsOf, remove, request, run, signingFetch } from "../cluster/api.ts";
import { replicas } from "../cluster/live.ts";
import { LEASES } from "../data/lease.tsx";
import { duration, milliseconds, timeOfDay } from "../format.ts";
import { t } from "../preferences.ts";
import { linkTo } from "../route.ts";

const TOKEN_CHARACTERS_MIN = 32;
const REFRESH_MS = 5_000;
/** The length above which the text of a table cell may wrap, so that the buttons of its row stay visible. */
const SHORT_CELL_MAX = 32;
/**
 * The maximum number of SCAN commands with which the page searches for the keys of one type: locks, elections or semaphores. The
 * limit is needed because a complete scan visits all keys of the database.
 */
const SCAN_STEPS_MAX = 20;
/** The number of rows that each list shows until the user asks for all. */
const SHOWN_LINES = 8;

interface Action {
  readonly label: readonly [en: string, zh: string];
  readonly isDangerous?: boolean;
  run(): Promise<unknown>;
}

interface Line {
  readonly id: string;
  readonly cells: readonly string[];
  /** A link to the page with the entry's details. */
  readonly link?: string;
  readonly actions: readonly Action[];
}

interface List {
  readonly title: readonly [en: string, zh: string];
  readonly columns: readonly (readonly [en: string, zh: string])[];
  load(): Promise<readonly Line[]>;
  /** Returns a note on why the list may lack entries, or an empty string if it is complete. */
  caveat?(): string;
}

/**
 * Whether the search for locks, elections and semaphores has stopped before the last key of the database, so that their list may
 * be incomplete.
 */
const areLeasesPartial = signal(false);

/**
 * Whether the cluster had any users when the page last loaded the list of users. Likewise, `tenants` has the names from the last
 * load of the list of tenants.
 */
const hasUsers = signal(true);
const tenants = signal<readonly string[]>([]);
/** A counter that increases when a form has created a user or a tenant, so that the lists load again. */
const creations = signal(0);

type Holder = readonly [owner: string, token: number, leftMs: number];

const LOCKS: List = {
  title: ["Locks, elections and semaphores", "锁、选举与信号量"],
  columns: [
    ["Name", "名称"],
    ["Type", "类型"],
    ["Holder", "持有者"],
    ["Expires in", "剩余时间"],
    ["Waiting", "等待"],
  ],
  async load() {
    const found: Line[] = [];
    for (const [type, command] of Object.entries(LEASES))
      for (const name of await keysOf(type)) {
        const [holders, waiting] = ((await run(command, name)) ?? [[], 0]) as unknown as readonly [Holder[], number];
        const cells = [
          name,
          type,
          holders.map(([owner]) => owner).join(", "),
          holders.map(([, , leftMs]) => duration(leftMs)).join(", "),
          String(waiting),
        ];
        found.push({ id: name, cells, link: linkTo("data", { key: name }), actions: [] });
      }
    return found;
  },
  caveat: () =>
    areLeasesPartial.value
      ? t(
          "There are too many keys to search them all here. To find all, select the type on the page Data.",
          "键太多，此处无法全部搜索。要查找全部，请在“数据”页面按类型筛选。",
        )
      : "",
};

async function keysOf(type: string): Promise<readonly string[]> {
  const names: string[] = [];
  let cursor = "0";
  for (let step = 0; step === 0 || (cursor !== "0" && step < SCAN_STEPS_MAX); step++) {
    const reply = await run("SCAN", cursor, "COUNT", 1000, "TYPE", type);
    const [next, page] = reply as readonly [string, readonly JsonWord[]];
    cursor = next;
    names.push(...page.map(String));
  }
  areLeasesPartial.value = cursor !== "0";
  return names.sort();
}

const CLIENTS: List = {
  title: ["Redis and etcd clients of this replica", "此副本的 Redis 和 etcd 客户端"],
  columns: [
    ["Address", "地址"],
    ["Name", "名称"],
    ["User", "用户"],
    ["Connected for", "已连接"],
    ["Idle for", "空闲时间"],
    ["Last command", "最近命令"],
  ],
  async load() {
    const { clients } = await request<ClientsReport>("v1/clients");
    return clients.map(({ address, connectedMs, id, idleMs, lastCommand, name, user }) => ({
      id: String(id),
      cells: [address, name, user ?? "", duration(connectedMs), duration(idleMs), lastCommand],
      actions: [{ label: ["Disconnect", "断开"], isDangerous: true, run: () => remove(`v1/clients/${id}`) }],
    }));
  },
};

const SLOW_COMMANDS: List = {
  title: ["Slow commands on this replica", "此副本上的慢命令"],
  columns: [
    ["Time", "时间"],
    ["Duration", "耗时"],
    ["Origin", "来源"],
    ["User", "用户"],
    ["Command", "命令"],
  ],
  async load() {
    const { slow } = await request<ClientsReport>("v1/clients");
    return slow.map(({ address, at, command, tookMs, user }, nth) => ({
      id: String(slow.length - nth),
      cells: [timeOfDay(at), milliseconds(tookMs), address, user ?? "", command],
      actions: [],
    }));
  },
};

const SESSIONS: List = {
  title: ["Client sessions", "客户端会话"],
  columns: [
    ["Session", "会话"],
    ["User", "用户"],
    ["Idle for", "空闲时间"],
    ["Ends after", "超时"],
  ],
  async load() {
    const sessions = (await run("SESSION.LIST")) as readonly (readonly [string, string, number, number])[];
    return sessions.map(([id, user, idleMs, timeoutMs]) => ({
      id,
      cells: [id, user, duration(idleMs), duration(timeoutMs)],
      actions: [{ label: ["End", "结束"], isDangerous: true, run: () => run("SESSION.END", id) }],
    }));
  },
};

const TIMERS: List = {
  title: ["Timers", "定时器"],
  columns: [
    ["Name", "名称"],
    ["Runs in", "运行倒计时"],
    ["User", "用户"],
  ],
  async load() {
    const timers = (await run("TIMER.LIST")) as readonly (readonly [string, number, string])[];
    return timers.map(([name, leftMs, user]) => ({
      id: name,
      cells: [name, duration(leftMs), user],
      actions: [{ label: ["Cancel", "取消"], isDangerous: true, run: () => run("TIMER.CANCEL", name) }],
    }));
  },
};

const SUSPENDED: List = {
  title: ["Suspended work", "已暂停的工作"],
  columns: [
    ["Kind", "种类"],
    ["Subject", "对象"],
    ["Tenant", "租户"],
    ["Commit", "提交"],
    ["Error", "错误"],
  ],
  async load() {
    const units = (await run("WORK.LIST")) as readonly JsonReply[];
    return units.map(fieldsOf).map(({ commit, error, kind, number, subject, tenant }) => ({
      id: String(number),
      cells: [kind, subject, tenant, commit, (error as { error: string }).error].map((cell) => String(cell ?? "")),
      actions: [
        { label: ["Retry", "重试"], run: () => run("WORK.RETRY", String(number)) },
        { label: ["Drop", "丢弃"], isDangerous: true, run: () => run("WORK.DROP", String(number)) },
      ],
    }));
  },
};

/**
 * Deletes a user. If the user owns objects on which others may rely, such as panels or feeds, the replica refuses and names them.
 * The function then asks the administrator whether to delete these objects too.
 */
async function dropUser(name: string): Promise<void> {
  try {
    await run("USER.DROP", name);
  } catch (error) {
    const [belongings] = /(?<=the user ).* on which others may rely/.exec((error as Error).message) ?? [];
    if (belongings === undefined) throw error;
    if (
      confirm(
        t(
          `The user ${belongings}. Delete the user with all that it owns?`,
          `删除该用户及其拥有的全部内容？(${belongings})`,
        ),
      )
    )
      await run("USER.DROP", name, "CASCADE");
  }
}

const USERS: List = {
  title: ["Users", "用户"],
  columns: [
    ["Name", "名称"],
    ["State", "状态"],
    ["Rules", "规则"],
    ["Tenant", "租户"],
    ["Keys or members", "密钥或成员"],
  ],
  async load() {
    const names = (await run("USER.LIST")) as readonly string[];
    hasUsers.value = names.length > 0;
    return await Promise.all(
      names.map(async (name) => {
        const { keys, members = "", nopass, rules, state, tenant } = fieldsOf(await run("USER.GET", name));
        const trust = Array.isArray(keys)
          ? keys.map((key) => `${String(key).slice(0, 8)}…`).join(", ")
          : String(members);
        const isOn = state === "on";
        const toggle: Action = {
          label: isOn ? ["Disable", "停用"] : ["Enable", "启用"],
          run: () => run("USER.SET", name, isOn ? "OFF" : "ON"),
        };
        const remove: Action = { label: ["Delete", "删除"], isDangerous: true, run: () => dropUser(name) };
        const [first = [], ...selectors] = (rules ?? []) as readonly (readonly string[])[];
        const words = [
          ...(nopass === 1 ? ["nopass"] : []),
          ...first,
          ...selectors.map((each) => `(${each.join(" ")})`),
        ];
        const cells = [name, String(state), words.join(" "), String(tenant ?? ""), trust];
        return { id: name, cells, actions: [toggle, remove] };
      }),
    );
  },
};

const TENANTS: List = {
  title: ["Tenants", "租户"],
  columns: [
    ["Name", "名称"],
    ["Keys", "键"],
    ["Bytes", "字节"],
    ["Connections to a replica", "每个副本的连接数"],
    ["Steps per second", "每秒步数"],
  ],
  async load() {
    const names = (await run("TENANT.LIST")) as readonly string[];
    tenants.value = names;
    return await Promise.all(
      names.map(async (name) => {
        const fields = fieldsOf(await run("TENANT.GET", name));
        const quota = (unit: string): string => String(fields[`${unit}-max`] || "∞");
        const used = (unit: string): string => `${fields[unit]} / ${quota(unit)}`;
        return {
          id: name,
          cells: [name, used("keys"), used("bytes"), quota("connections"), quota("steps")],
          actions: [],
        };
      }),
    );
  },
};

export function Administration() {
  // In signed-command mode, a replica shows its clients and slow commands only to its own password users.
  const lists =
    signingFetch.value === undefined
      ? [SUSPENDED, LOCKS, CLIENTS, SESSIONS, TIMERS, SLOW_COMMANDS]
      : [SUSPENDED, LOCKS, SESSIONS, TIMERS];
  return (
    <>
      <h1>{t("Administration", "管理")}</h1>
      <Entries list={USERS} />
      <NewUser />
      <Entries list={TENANTS} />
      <NewTenant />
      <Backup />
      {lists.map((list) => (
        <Entries key={list.title[0]} list={list} />
      ))}
    </>
  );
}

function Entries({ list }: { readonly list: List }) {
  const lines = useSignal<readonly Line[] | undefined>(undefined);
  const problem = useSignal("");
  const showsAll = useSignal(false);
  const load = async (before?: () => Promise<unknown>) => {
    try {
      await before?.();
      lines.value = await list.load();
      problem.value = "";
    } catch (error) {
      problem.value = (error as Error).message;
    }
  };
  useEffect(() => {
    void load();
    const timer = setInterval(() => {
      if (!document.hidden) void load();
    }, REFRESH_MS);
    return () => clearInterval(timer);
  }, [creations.value]);
  const caveat = list.caveat?.() ?? "";
  return (
    <section aria-label={t(...list.title)}>
      <h2>{t(...list.title)}</h2>
      {problem.value !== "" && (
        <p class="problem" role="alert">
          {problem.value}
        </p>
      )}
      {caveat !== "" && <p class="banner">{caveat}</p>}
      {lines.value?.length === 0 && caveat === "" && <p class="soft">{t("None", "无")}</p>}
      {lines.value !== undefined && lines.value.length > 0 && (
        <div class="card scroll">
          <table class="stacks">
            <thead>
              <tr>
                {list.columns.map((column) => (
                  <th key={column[0]}>{t(...column)}</th>
                ))}
                <th />
              </tr>
            </thead>
            <tbody>
              {lines.value.slice(0, showsAll.value ? undefined : SHOWN_LINES).map(({ actions, cells, id, link }) => (
                <tr key={id}>
                  {cells.map((cell, at) => (
                    <td
                      key={list.columns[at]![0]}
                      data-label={t(...list.columns[at]!)}
                      class={cell.length > SHORT_CELL_MAX ? "wraps" : undefined}
                    >
                      {at === 0 && link !== undefined ? <a href={link}>{cell}</a> : cell}
                    </td>
                  ))}
                  <td class="actions">
                    {actions.map((action) => (
                      <button
                        key={action.label[0]}
                        type="button"
                        class={action.isDangerous === true ? "danger" : ""}
                        onClick={() => void load(() => action.run())}
                      >
                        {t(...action.label)}
                      </button>
                    ))}
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
          {!showsAll.value && lines.value.length > SHOWN_LINES && (
            <button type="button" class="more" onClick={() => (showsAll.value = true)}>
              {t(`Show all ${lines.value.length}`, `显示全部 ${lines.value.length} 条`)}
            </button>
          )}
        </div>
      )}
    </section>
  );
}

/**
 * Returns the arguments of USER.SET that give a user a token, as its hash, and bind the user to members.
 *
 * If the console signs its commands, it gives new users a token instead of a password. The replica cannot replace a secret by its
 * hash in a signed command, so the browser must compute the hash. Browsers have the hash function for tokens, but not the one for
 * passwords.
 */
async function tokenWords(token: string, members: string): Promise<readonly string[]> {
  if (token.length < TOKEN_CHARACTERS_MIN) throw new Error("give a random token: openssl rand -hex 32");
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(token)));
  return ["TOKENHASH", toHex(hash), ...wordsIn(members).flatMap((member) => ["MEMBER", member])];
}

const wordsIn = (text: string): readonly string[] => text.split(/[\s,]+/).filter((word) => word !== "");

function NewUser() {
  const typed = useSignal<Readonly<Record<string, string>>>({});
  // The first user must be able to administer the others.
  const proposed = hasUsers.value ? "+@read +@write -@dangerous" : "+@all";
  const fields = { name: "", password: "", rules: proposed, members: "", tenant: "", ...typed.value };
  const isSigned = signingFetch.value !== undefined;
  const problem = useSignal("");
  const submit = async (event: Event) => {
    event.preventDefault();
    const { members, name, password, rules, tenant } = fields;
    try {
      const secret = isSigned ? await tokenWords(password, members) : ["PASSWORD", password];
      await run("USER.SET", name, ...secret, ...(tenant === "" ? [] : ["TENANT", tenant]), ...wordsIn(rules));
      typed.value = { ...typed.value, name: "", password: "" };
      creations.value += 1;
      problem.value = "";
    } catch (error) {
      problem.value = (error as Error).message;
    }
  };
  const bound = (key: keyof typeof fields) => ({
    autocomplete: "off",
    value: fields[key],
    onInput(event: { readonly currentTarget: { readonly value: string } }) {
      typed.value = { ...typed.value, [key]: event.currentTarget.value };
    },
  });
  return (
    <form class="row" onSubmit={(event) => void submit(event)}>
      <label>
        {t("New user", "新用户")}
        <input {...bound("name")} />
      </label>
      <label>
        {isSigned ? t("Token", "令牌") : t("Password", "密码")}
        <input type="password" {...bound("password")} />
      </label>
      <label>
        {t("Rules", "规则")}
        <input {...bound("rules")} />
      </label>
      {hasUsers.value && tenants.value.length > 0 && (
        <label>
          {t("Tenant", "租户")}
          <select {...bound("tenant")}>
            <option value="">{t("none", "无")}</option>
            {tenants.value.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
      )}
      {isSigned && (
        <label>
          {t("Members", "成员")}
          <input {...bound("members")} />
        </label>
      )}
      <button type="submit">{t("Create the user", "创建用户")}</button>
      {problem.value !== "" && (
        <p class="problem" role="alert">
          {problem.value}
        </p>
      )}
    </form>
  );
}

/** The quota keywords of TENANT.SET, in the order of the tenant table's columns after the name. */
const QUOTAS = ["KEYS", "BYTES", "CONNECTIONS", "STEPS"];

function NewTenant() {
  const problem = useSignal("");
  const create = async (form: HTMLFormElement) => {
    const data = new FormData(form);
    const name = String(data.get("name"));
    try {
      if (tenants.value.includes(name)) throw new Error(t(`the tenant ${name} exists`, `租户 ${name} 已存在`));
      const quotas = QUOTAS.flatMap((word) => (data.get(word) === "" ? [] : [word, String(data.get(word))]));
      await run("TENANT.SET", name, ...quotas);
      form.reset();
      creations.value += 1;
      problem.value = "";
    } catch (error) {
      problem.value = (error as Error).message;
    }
  };
  return (
    <form
      class="row"
      onSubmit={(event) => {
        event.preventDefault();
        void create(event.currentTarget);
      }}
    >
      <label>
        {t("New tenant", "新租户")}
        <input name="name" required autocomplete="off" />
      </label>
      {QUOTAS.map((word, at) => (
        <label key={word}>
          {t(...TENANTS.columns[at + 1]!)}
          <input name={word} type="number" min={1} placeholder="∞" />
        </label>
      ))}
      <button type="submit">{t("Create the tenant", "创建租户")}</button>
      {problem.value !== "" && (
        <p class="problem" role="alert">
          {problem.value}
        </p>
      )}
    </form>
  );
}

function lastBackup(): string {
  const [newest] = replicas.value
    .flatMap(({ figures, name }) => (figures?.backupTime === undefined ? [] : { name, time: figures.backupTime }))
    .sort((one, other) => other.time - one.time);
  if (newest === undefined) return t("No member reports a scheduled backup.", "没有成员报告定时备份。");
  const time = new Date(newest.time).toLocaleString("en-GB");
  const age = duration(Math.max(0, Date.now() - newest.time));
  return t(
    `Last scheduled backup: ${time}, ${age} ago, by ${newest.name}.`,
    `最近一次定时备份：${time}（${age} 前），由 ${newest.name} 完成。`,
  );
}

function archiveLag(): string {
  const [best] = replicas.value
    .flatMap(({ figures, name }) => (figures?.archiveLagMs === undefined ? [] : { name, lagMs: figures.archiveLagMs }))
    .sort((one, other) => one.lagMs - other.lagMs);
  if (best === undefined) return t("No member reports an archive of the commits.", "没有成员报告提交归档。");
  if (best.lagMs === 0) return t(`The archive of ${best.name} has all commits.`, `${best.name} 的归档包含全部提交。`);
  const lag = duration(best.lagMs);
  return t(`The archive of ${best.name} is ${lag} behind.`, `${best.name} 的归档落后 ${lag}。`);
}

function Backup() {
  const state = useSignal<"ready" | "loading">("ready");
  const problem = useSignal("");
  const save = async () => {
    state.value = "loading";
    problem.value = "";
    try {
      const link = document.createElement("a");
      link.href = URL.createObjectURL(await download("v1/backup"));
      link.download = `quorate-${new Date().toISOString().slice(0, 10)}.backup`;
      link.click();
      URL.revokeObjectURL(link.href);
    } catch (error) {
      problem.value = (error as Error).message;
    }
    state.value = "ready";
  };
  return (
    <section>
      <h2>{t("Backup", "备份")}</h2>
      <p class="soft">
        {t(
          "The file contains all data and users as of now. “quorate restore” makes a new cluster from it.",
          "该文件包含当前的全部数据和用户。使用“quorate restore”可由此创建新集群。",
        )}
      </p>
      <p>{lastBackup()}</p>
      <p>{archiveLag()}</p>
      <p>
        <button type="button" disabled={state.value === "loading"} onClick={() => void save()}>
          {state.value === "loading" ? t("Loading …", "加载中 …") : t("Download a backup", "下载备份")}
        </button>
      </p>
      {problem.value !== "" && (
        <p class="problem" role="alert">
          {problem.value}
        </p>
      )}
    </section>
  );
}
