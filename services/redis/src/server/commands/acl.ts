// ACL: the users of the cluster in the terms of Redis. SETUSER and DELUSER run as USER.RULES and USER.DROP.

import { randomBytes } from "node:crypto";
import {
  ALL_CHANNELS_RULE,
  arityFits,
  type ByteString,
  bytesOf,
  CommandError,
  DEFAULT_USER,
  OPEN_USER,
  Permissions,
  type Reply,
  ruleCategories,
  ruleNamesIn,
  type Selector,
  SHA256,
  type User,
} from "@quorate/machine";
import type { Need } from "@quorate/server";
import {
  array,
  bulk,
  error,
  help,
  map,
  NOT_AN_INTEGER,
  NULL,
  OK,
  unknownSubcommand,
  wholeNumber,
  wrongArity,
} from "../replies.ts";
import type { ClientView, CommandCall, ServerCommand, ServerView } from "../server-command.ts";

const OPEN = new Permissions({ ...OPEN_USER, name: DEFAULT_USER, stepsMax: 0, tenant: 0 });

const permissionsOf = ({ access }: ServerView, name: ByteString): Permissions | undefined =>
  name === DEFAULT_USER && access.open ? OPEN : access.permissionsOf(name);

function userNames(server: ServerView): readonly ByteString[] {
  if (server.access.open) return [DEFAULT_USER];
  const outcome = server.replica.readStale([bytesOf("USER.LIST")]);
  if (outcome.kind !== "reply" || outcome.reply.kind !== "array")
    throw new CommandError("NOQUORUM this replica cannot read its state; use another one");
  return outcome.reply.items.flatMap((item) => (item.kind === "bulk" ? [item.value] : []));
}

const flagsOf = ({ enabled, nopass }: User): readonly string[] => [
  enabled ? "on" : "off",
  ...(nopass ? ["nopass"] : []),
];
const hashesOf = ({ passwords }: User): readonly ByteString[] => passwords.map((hash) => hash.replace(SHA256, ""));

function describeSelector({ channels, commands, keys }: Selector): ByteString {
  return [...keys, ...(channels.includes(ALL_CHANNELS_RULE) ? [] : ["resetchannels"]), ...channels, ...commands].join(
    " ",
  );
}

function describeUser(user: User): Reply {
  const [first, ...others] = user.selectors.map(describeSelector);
  const secrets = hashesOf(user).map((hash) => `#${hash}`);
  return bulk(["user", user.name, ...flagsOf(user), ...secrets, first, ...others.map((each) => `(${each})`)].join(" "));
}

const fieldsOf = ({ channels, commands, keys }: Selector): Record<string, Reply> => ({
  commands: bulk(commands.join(" ")),
  keys: bulk(keys.join(" ")),
  channels: bulk(channels.join(" ")),
});

function getUser(server: ServerView, name: ByteString): Reply {
  const user = permissionsOf(server, name)?.user;
  if (user === undefined) return NULL;
  const [first, ...others] = user.selectors.map(fieldsOf);
  return map({
    flags: array(flagsOf(user).map(bulk)),
    passwords: array(hashesOf(user).map(bulk)),
    ...first,
    selectors: array(others.map(map)),
  });
}

function listUsers(server: ServerView): Reply {
  const users = userNames(server).flatMap((name) => permissionsOf(server, name)?.user ?? []);
  return array(users.map(describeUser));
}

const NOT_DEFAULT = "ERR The 'default' user cannot be removed";

/** As in Redis, the client that gives the user `default` a password stays signed in. */
export function keepSignedIn(
  { connection, link }: ClientView,
  [command, user, ...rules]: readonly ByteString[],
): undefined {
  if (command !== "USER.RULES" || user !== DEFAULT_USER) return;
  connection.user ??= DEFAULT_USER;
  const password = rules.findLast((rule) => rule.startsWith(">"))?.slice(1);
  if (connection.user === DEFAULT_USER && password !== undefined) link?.state.noteSignIn([DEFAULT_USER, password]);
}

function listCategories({ replica, routes }: ServerView, category: ByteString | undefined): Reply {
  const categories = [...ruleNamesIn(replica.commands)].filter((name) => name.startsWith("@") && name !== "@all");
  if (category === undefined) return array(categories.sort().map((name) => bulk(name.slice(1))));
  const wanted = category.toLowerCase();
  if (!categories.includes(`@${wanted}`)) return error(`ERR Unknown category '${category.slice(0, 128)}'`);
  const found = routes.flatMap(({ name, permissionFor }) => {
    const command = permissionFor([]);
    const subcommands = (command.subcommands ?? [""]).filter((each) => ruleCategories(command, each).includes(wanted));
    return subcommands.map((each) => bulk(each === "" ? name : `${name}|${each}`));
  });
  return array(found);
}

function dryRun({ client, server }: CommandCall, [name = "", ...words]: readonly ByteString[]): Reply {
  const permissions = permissionsOf(server, name);
  if (permissions === undefined) return error(`ERR User '${name.slice(0, 128)}' not found`);
  const route = server.routes.find((each) => each.name === words[0]!.toLowerCase());
  if (route === undefined) return error(`ERR Command '${words[0]!.slice(0, 128)}' not found`);
  const translated =
    route.name === "memory" ? route.serverCommand?.translate?.(words.slice(1), server, client) : undefined;
  const command =
    translated === undefined ? route.permissionFor(words.slice(1)) : server.replica.commands.get(route.name)!;
  if (!arityFits(command, words.length)) return wrongArity(route.name);
  // As in Redis, the answer does not depend on whether the user is enabled.
  const denial = new Permissions({ ...permissions.user, enabled: true }).denialOf(command, words);
  const need = route.serverCommand?.need;
  if (denial === undefined || need === "none" || need === "sign-in") return OK;
  const { object, reason } = denial;
  if (reason === "all-keys") return bulk(`This user has no permissions to access all keys, which '${object}' needs`);
  return bulk(`This user has no permissions to ${reason === "command" ? "run" : "access"} the '${object}' ${reason}`);
}

const LOG_ENTRIES = 10;

function readLog({ denials, replica }: ServerView, option: ByteString | undefined): Reply {
  if (option?.toLowerCase() === "reset") {
    denials.reset();
    return OK;
  }
  const count = option === undefined ? LOG_ENTRIES : wholeNumber(option);
  return count === undefined ? NOT_AN_INTEGER : denials.newest(count, replica.unixTime());
}

const PASSWORD_BITS = 256;
const PASSWORD_BITS_MAX = 4096;

function generatePassword(bits: ByteString | undefined): Reply {
  const count = bits === undefined ? PASSWORD_BITS : wholeNumber(bits);
  if (count === undefined || count === 0 || count > PASSWORD_BITS_MAX)
    return error(
      `ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${PASSWORD_BITS_MAX}`,
    );
  const digits = Math.ceil(count / 4);
  return bulk(
    randomBytes(Math.ceil(digits / 2))
      .toString("hex")
      .slice(0, digits),
  );
}

const NO_FILE = error(
  "ERR This Redis instance is not configured to use an ACL file. Users are stored with the data of the cluster.",
);

type Subcommand = (call: CommandCall, args: readonly ByteString[]) => Reply | Promise<Reply>;

/** The subcommands of ACL by name, each with its minimum and maximum number of arguments and its implementation. */
const SUBCOMMANDS: ReadonlyMap<string, readonly [min: number, max: number, run: Subcommand]> = new Map(
  Object.entries({
    whoami: [0, 0, ({ client }) => bulk(client.connection.user ?? DEFAULT_USER)],
    users: [0, 0, ({ server }) => array(userNames(server).map(bulk))],
    list: [0, 0, ({ server }) => listUsers(server)],
    // With other names, `translate` takes the command.
    deluser: [1, Infinity, () => error(NOT_DEFAULT)],
    dryrun: [2, Infinity, dryRun],
    getuser: [1, 1, ({ server }, [name]) => getUser(server, name!)],
    cat: [0, 1, ({ server }, [category]) => listCategories(server, category)],
    genpass: [0, 1, (_, [bits]) => generatePassword(bits)],
    log: [0, 1, ({ server }, [option]) => readLog(server, option)],
    load: [0, 0, () => NO_FILE],
    save: [0, 0, () => NO_FILE],
    help: [
      0,
      0,
      () =>
        help("ACL", {
          "SETUSER <name> <rule> ...":
            "Create or change a user: on, ><password>, +<command>, -@<category>, ~<keys>, &<channels>, (<selector>).",
          "DELUSER <name> ...": "Remove users.",
          "DRYRUN <name> <command> ...": "Tell whether a user may run a command.",
          "LOG [<count> | RESET]": "Return the refused commands and sign-ins of this replica.",
          "USERS | LIST | GETUSER <name>": "Show users.",
          "CAT [<category>]": "Return the categories, or the commands of one.",
          "GENPASS [<bits>]": "Generate a password.",
          WHOAMI: "Return the user of this connection.",
        }),
    ],
  } satisfies Record<string, readonly [min: number, max: number, run: Subcommand]>),
);

/**
 * The permission that each of these ACL subcommands needs. All others need `cluster-admin`, because they show or change the users
 * of the cluster.
 */
const NEEDS: ReadonlyMap<string, Need> = new Map([
  ["cat", "rules"],
  ["genpass", "rules"],
  ["help", "rules"],
  ["whoami", "rules"],
  ["log", "replica-admin"],
]);

export const acl: ServerCommand = {
  name: "ACL",
  arity: -2,
  group: "server",
  summary: "Manages users with the rules of Redis. USER.SET has more options.",
  syntax: "ACL subcommand [argument ...]",
  subcommands: ["setuser", ...SUBCOMMANDS.keys()],
  need: ([subcommand]) => NEEDS.get(subcommand?.toLowerCase() ?? "") ?? "cluster-admin",
  translate([word, name, ...rules]) {
    const subcommand = word?.toLowerCase();
    if (name === undefined) return undefined;
    if (subcommand === "deluser" && ![name, ...rules].includes(DEFAULT_USER))
      return ["USER.DROP", name, ...rules.flatMap((other) => ["AND", other])];
    if (subcommand !== "setuser") return undefined;
    if (/[\0 ]/.test(name)) throw new CommandError("ERR Usernames can't contain spaces or null characters");
    return ["USER.RULES", name, ...rules];
  },
  finish: ({ client }, translated) => keepSignedIn(client, translated),
  run(call) {
    const [word, ...args] = call.args;
    const subcommand = word!.toLowerCase();
    const found = SUBCOMMANDS.get(subcommand);
    if (found === undefined)
      return subcommand === "setuser" ? wrongArity(`acl|${subcommand}`) : unknownSubcommand("ACL", word!);
    const [min, max, run] = found;
    if (subcommand === "cat" && args.length > max)
      return error(`ERR unknown subcommand or wrong number of arguments for '${word}'. Try ACL HELP.`);
    return args.length < min || args.length > max ? wrongArity(`acl|${subcommand}`) : run(call, args);
  },
};
