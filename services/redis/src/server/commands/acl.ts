// ACL: the users of the cluster in the terms of Redis. SETUSER and DELUSER run as USER.SET and USER.DROP.
//
// There are no permissions by command, key or channel. A rule that would restrict these is refused, because a user would
// otherwise get more permissions than the rule allows.
import { randomBytes } from "node:crypto";
import { type ByteString, bytesOf, CommandError, type Reply } from "@quorate/machine";
import {
  array,
  bulk,
  EMPTY,
  error,
  help,
  map,
  NULL,
  OK,
  unknownSubcommand,
  wholeNumber,
  wrongArity,
} from "../replies.ts";
import type { CommandCall, ServerCommand, ServerView } from "../server-command.ts";

export const DEFAULT_USER = "default";

/** Rules without a parameter, as words of USER.SET. */
const RULES: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    on: ["ON"],
    off: ["OFF"],
    reset: ["RESET"],
    resetpass: ["NOPASSWORDS"],
    allcommands: ["ALLOW", "all"],
    allkeys: [],
    "~*": [],
    "%rw~*": [],
    allchannels: [],
    "&*": [],
    "sanitize-payload": [],
    "skip-sanitize-payload": [],
  }),
);

const refusal = (rule: ByteString, why: string): CommandError =>
  new CommandError(`ERR Error in ACL SETUSER modifier '${rule.slice(0, 128)}': ${why}`);

function wordsOfRule(rule: ByteString): readonly ByteString[] {
  const words = RULES.get(rule.toLowerCase());
  if (words !== undefined) return words;
  if (rule.startsWith(">")) return ["PASSWORD", rule.slice(1)];
  if (rule.startsWith("+@")) return ["ALLOW", rule.slice(2)];
  if (rule.startsWith("-@") && rule.toLowerCase() !== "-@all") return ["DENY", rule.slice(2)];
  // The text of a rule with a secret must not be in the error.
  if (/^[<#!]/.test(rule))
    throw refusal(rule[0]!, "give a new password with '>', or remove all of them with 'resetpass'");
  if (/^(-@all|nocommands)$/i.test(rule)) throw refusal(rule, "use 'reset', which removes all permissions");
  if (/^nopass$/i.test(rule)) throw refusal(rule, "every user needs a password or a token");
  throw refusal(rule, "permissions are by category (+@read, -@dangerous), not by command, key or channel");
}

function setUser([name, ...rules]: readonly ByteString[]): readonly ByteString[] {
  const allows = rules.find((rule) => /^(\+|allcommands$)/i.test(rule));
  if (allows !== undefined && !rules.some((rule) => /^(allkeys|~\*|%rw~\*)$/i.test(rule)))
    throw refusal(allows, "add 'allkeys', because there are no permissions by key");
  return ["USER.SET", name!, ...rules.flatMap(wordsOfRule)];
}

function query({ replica }: ServerView, ...words: readonly string[]): Reply {
  const outcome = replica.readStale(words.map(bytesOf));
  if (outcome.kind !== "reply") throw new CommandError("NOQUORUM this replica cannot read its state; use another one");
  return outcome.reply;
}

const texts = (reply: Reply | undefined): readonly ByteString[] =>
  reply?.kind === "array" ? reply.items.flatMap((item) => (item.kind === "bulk" ? [item.value] : [])) : [];

interface UserView {
  readonly isOn: boolean;
  readonly hasSecret: boolean;
  readonly passwords: readonly ByteString[];
  /** `+@read -@dangerous` */
  readonly commands: string;
}

function userNames(server: ServerView): readonly ByteString[] {
  const names = texts(query(server, "USER.LIST"));
  return names.length === 0 && server.isAccessOpen ? [DEFAULT_USER] : names;
}

function viewUser(server: ServerView, name: ByteString): UserView | undefined {
  const reply = query(server, "USER.GET", name);
  if (reply.kind !== "map") {
    if (name !== DEFAULT_USER || !server.isAccessOpen) return undefined;
    return { isOn: true, hasSecret: false, passwords: [], commands: "+@all" };
  }
  const fields = new Map(reply.entries.map(([key, value]) => [key.kind === "bulk" ? key.value : "", value] as const));
  const [state] = [fields.get("state")];
  const rules = [
    ...texts(fields.get("allow")).map((category) => `+@${category}`),
    ...texts(fields.get("deny")).map((category) => `-@${category}`),
  ];
  return {
    isOn: state?.kind === "bulk" && state.value === "on",
    hasSecret: true,
    passwords: texts(fields.get("passwords")),
    commands: rules.join(" "),
  };
}

function describeUser(server: ServerView, name: ByteString): Reply {
  const { commands, hasSecret, isOn, passwords } = viewUser(server, name)!;
  const secrets = hasSecret ? passwords.map((hash) => `#${hash}`) : ["nopass"];
  return bulk(["user", name, isOn ? "on" : "off", ...secrets, "~*", "&*", commands].join(" "));
}

function getUser(server: ServerView, name: ByteString): Reply {
  const user = viewUser(server, name);
  if (user === undefined) return NULL;
  return map({
    flags: array([bulk(user.isOn ? "on" : "off"), ...(user.hasSecret ? [] : [bulk("nopass")])]),
    passwords: array(user.passwords.map(bulk)),
    commands: bulk(user.commands),
    keys: bulk("~*"),
    channels: bulk("&*"),
    selectors: EMPTY,
  });
}

function listCategories({ replica }: ServerView, category: ByteString | undefined): Reply {
  const commands = [...replica.commands];
  if (category === undefined)
    return array([...new Set(commands.flatMap(([, command]) => command.categories))].sort().map(bulk));
  const wanted = category.toLowerCase();
  const found = commands.filter(([, command]) => command.categories.includes(wanted)).map(([name]) => bulk(name));
  return found.length === 0 ? error(`ERR Unknown category '${category.slice(0, 128)}'`) : array(found);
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

type Subcommand = (call: CommandCall, args: readonly ByteString[]) => Reply;

/** By name: the least and the highest number of arguments, and the implementation. */
const SUBCOMMANDS: ReadonlyMap<string, readonly [min: number, max: number, run: Subcommand]> = new Map(
  Object.entries({
    whoami: [0, 0, ({ client }) => bulk(client.connection.user ?? DEFAULT_USER)],
    users: [0, 0, ({ server }) => array(userNames(server).map(bulk))],
    list: [0, 0, ({ server }) => array(userNames(server).map((name) => describeUser(server, name)))],
    getuser: [1, 1, ({ server }, [name]) => getUser(server, name!)],
    cat: [0, 1, ({ server }, [category]) => listCategories(server, category)],
    genpass: [0, 1, (_, [bits]) => generatePassword(bits)],
    log: [0, 1, (_, [option]) => (option?.toLowerCase() === "reset" ? OK : EMPTY)],
    load: [0, 0, () => NO_FILE],
    save: [0, 0, () => NO_FILE],
    help: [
      0,
      0,
      () =>
        help("ACL", {
          "SETUSER <name> <rule> ...":
            "Create or change a user: on, off, ><password>, +@<category>, -@<category>, allkeys.",
          "DELUSER <name>": "Remove a user.",
          "USERS | LIST | GETUSER <name>": "Show users.",
          "CAT [<category>]": "Return the categories, or the commands of one.",
          "GENPASS [<bits>]": "Generate a password.",
          WHOAMI: "Return the user of this connection.",
        }),
    ],
  } satisfies Record<string, readonly [min: number, max: number, run: Subcommand]>),
);

const PUBLIC: ReadonlySet<string> = new Set(["whoami", "cat", "genpass", "help"]);

export const acl: ServerCommand = {
  name: "ACL",
  arity: -2,
  group: "server",
  summary: "Manages users with the rules of Redis. USER.SET has more options.",
  syntax: "ACL subcommand [argument ...]",
  subcommands: ["setuser", "deluser", ...SUBCOMMANDS.keys()],
  isAdmin: ([subcommand]) => !PUBLIC.has(subcommand?.toLowerCase() ?? ""),
  translate([word, ...args]) {
    const subcommand = word?.toLowerCase();
    if (subcommand === "setuser" && args.length > 0) return setUser(args);
    if (subcommand === "deluser" && args.length === 1) return ["USER.DROP", args[0]!];
    return undefined;
  },
  run(call) {
    const [word, ...args] = call.args;
    const subcommand = word!.toLowerCase();
    const found = SUBCOMMANDS.get(subcommand);
    if (found === undefined)
      return subcommand === "setuser" || subcommand === "deluser"
        ? wrongArity(`acl|${subcommand}`)
        : unknownSubcommand("ACL", word!);
    const [min, max, run] = found;
    return args.length < min || args.length > max ? wrongArity(`acl|${subcommand}`) : run(call, args);
  },
};
