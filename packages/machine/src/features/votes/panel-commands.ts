// Panel commands.

import { SYSTEM } from "../../access/principals.ts";
import { NOTHING, RULE_STEPS, withRule } from "../../access/rules.ts";
import { USER_NAME } from "../../access/users.ts";
import { NO_USER } from "../../accounts/usage.ts";
import { afterArgument, integerArgument, LISTED_MAX, word } from "../../base/arguments.ts";
import { ByteSet } from "../../base/byte-map.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { errors, shown, syntaxError } from "../../base/errors.ts";
import { array, bulk, integer, NULL } from "../../base/reply.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { checkMayGivePermissions } from "../users/trust.ts";
import { checkMayChange, checkMayGrant } from "./authority.ts";
import { pollErrors } from "./errors.ts";
import { PANELS } from "./layout.ts";
import {
  ANY_OPENER,
  createRoster,
  existingPanel,
  type Grant,
  isSystemPanel,
  listPanels,
  readPanel,
  removePanel,
  VOTERS_MAX,
  type Voter,
  WEIGHT_MAX,
  writePanel,
} from "./panels.ts";
import { panelReply, votersReply } from "./replies.ts";
import { thresholdArgument } from "./threshold.ts";

const OPENERS_MAX = 100;
const RULES_MAX = 100;

function voterArgument(arg: ByteString): Voter {
  const at = arg.indexOf("=");
  if (at < 0) return { name: arg, weight: 1 };
  return {
    name: arg.slice(0, at),
    weight: integerArgument(arg.slice(at + 1), () => pollErrors.voterWeight(WEIGHT_MAX)),
  };
}

function checkNewPanel(context: KernelContext, name: ByteString): void {
  const { config, user } = context;
  if (!/^[A-Za-z0-9._:@-]{1,64}$/.test(name)) throw pollErrors.panelName();
  if (isSystemPanel(name)) throw pollErrors.panelNameReserved();
  if (context.records(PANELS).usageOf(context.owners.idOf(user)).count >= config.panelsPerUserMax)
    throw pollErrors.tooManyPanels(config.panelsPerUserMax);
}

/**
 * Throws if one of the names that a panel lists is not an existing user. Otherwise any user that later gets that name would be
 * accepted in its place. If the running user belongs to a tenant, users outside of that tenant count as unknown, so that the
 * error reveals nothing about them.
 */
function checkUsersExist({ owners, user, users }: KernelContext, names: readonly ByteString[]): void {
  // Work without a user casts the ballots of any name.
  if (user === SYSTEM || users.revision === 0) return;
  const tenant = users.tenantOf(user);
  const isKnown = (name: ByteString): boolean =>
    owners.idOf(name) !== NO_USER && (tenant === 0 || users.tenantOf(name) === tenant);
  const unknown = names.find((name) => USER_NAME.test(name) && !isKnown(name));
  if (unknown !== undefined) throw pollErrors.unknownUser(unknown);
}

function setPanel(context: KernelContext, [name = "", ...args]: Arguments): number {
  const { user } = context;
  const hasSelf = word(args[0]) === "self";
  const [keyword, ...voters] = args.slice(hasSelf ? 2 : 0);
  if (word(keyword) !== "voters") throw pollErrors.voterCount(VOTERS_MAX);
  const before = readPanel(context, name);
  if (before === undefined) checkNewPanel(context, name);
  else checkMayChange(context, before);
  // The voters of a `system:` panel must be keys, because a Byzantine member can vote as any user.
  if (isSystemPanel(name) && !voters.every((voter) => voter.startsWith("key:"))) throw pollErrors.systemPanelVoters();
  const weighted = voters.map(voterArgument);
  const roster = createRoster(context, weighted, isSystemPanel(name) ? NO_USER : context.owners.idOf(user));
  checkUsersExist(
    context,
    weighted.map((voter) => voter.name),
  );
  return writePanel(context, {
    name,
    owner: before?.owner ?? context.owners.of(user),
    self: hasSelf ? thresholdArgument(args[1]!) : before?.self,
    grant: before?.grant,
    ...roster,
  });
}

function grantArguments({ budget, commands, owners }: KernelContext, args: Arguments): Grant {
  let threshold = "";
  let selector = NOTHING;
  const names = new ByteSet();
  for (let at = 0; at < args.length; at++) {
    const arg = args[at]!;
    if (/^[+-]/.test(arg)) {
      budget.step(RULE_STEPS);
      selector = withRule(selector, arg, commands, shown(arg));
      const name = arg.slice(1).toLowerCase();
      if (arg[0] === "+" && (name === "@admin" || commands.get(name)?.categories.includes("admin")))
        throw pollErrors.grantAdministers(name);
      if (selector.commands.length > RULES_MAX) throw pollErrors.tooManyGrantRules(RULES_MAX);
      continue;
    }
    const option = word(arg);
    const value = args[++at];
    if (value === undefined) throw syntaxError();
    if (option === "threshold") threshold = thresholdArgument(value);
    else if (option === "opener") {
      if (value !== ANY_OPENER && !USER_NAME.test(value)) throw errors.userName();
      names.add(value);
      if (names.size > OPENERS_MAX) throw pollErrors.tooManyOpeners(OPENERS_MAX);
    } else throw syntaxError();
  }
  const rules = selector.commands;
  if (threshold === "" || names.size === 0 || !rules.some((rule) => rule[0] === "+"))
    throw pollErrors.grantIncomplete();
  return { threshold, openers: [...names].map((name) => ({ name, id: owners.idOf(name) })), rules };
}

const CREATE = { run: "PANEL.SET ops VOTERS ann bob=2", reply: "(integer) 1" };
const GRANT = { run: "PANEL.GRANT ops 1 THRESHOLD ALL OPENER ann +@dangerous", reply: "(integer) 2" };

export const panelCommands: BuiltInFamily = {
  name: "panel",
  title: "Panels",
  isForTenants: true,
  commands: [
    {
      name: "PANEL.DROP",
      arity: 2,
      flags: ["write", "fast"],
      keys: NO_KEYS,
      summary:
        "Removes a panel, under the conditions of PANEL.SET. Returns 0 if there is none. Its open votes continue, without its permissions.",
      syntax: "PANEL.DROP panel",
      examples: [
        CREATE,
        { run: "PANEL.DROP ops", reply: "(integer) 1" },
        { run: "PANEL.DROP ops", reply: "(integer) 0" },
      ],
      run(context, [name]) {
        const panel = readPanel(context, name!);
        if (panel === undefined) return integer(0);
        if (isSystemPanel(panel.name)) throw pollErrors.systemPanelDropped();
        checkMayChange(context, panel);
        removePanel(context, panel);
        return integer(1);
      },
    },
    {
      name: "PANEL.GET",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary:
        "Returns the revision and the owner of a panel, the number and the total weight of its voters, and its grant. Null if there is none.",
      syntax: "PANEL.GET panel",
      examples: [
        CREATE,
        GRANT,
        {
          run: "PANEL.GET ops",
          reply: [
            ' 1) "revision"\n 2) (integer) 2\n 3) "owner"\n 4) ""',
            ' 5) "voters"\n 6) (integer) 2\n 7) "total"\n 8) (integer) 3',
            ' 9) "self"\n10) (nil)\n11) "threshold"\n12) "all"',
            '13) "openers"\n14) 1) "ann"\n15) "rules"\n16) 1) "-@all"\n    2) "+@dangerous"',
          ].join("\n"),
        },
      ],
      run(context, [name]) {
        const panel = readPanel(context, name!);
        return panel === undefined ? NULL : panelReply(panel);
      },
    },
    // Without the revision, the owner could replace the voters just before the grant.
    {
      name: "PANEL.GRANT",
      arity: -8,
      flags: ["write", "admin"],
      rules: { alias: "acl|setuser" },
      keys: NO_KEYS,
      summary:
        "Gives a panel permissions for the commands that it approves, if it still has this revision. The rules are those of users for commands, such as `+flushall` or `+@write`; they never permit administration. Replaces an earlier grant, and returns the new revision. The panel then changes only by its own vote.",
      syntax: "PANEL.GRANT panel revision THRESHOLD threshold OPENER {user | *} ... rule ...",
      examples: [
        CREATE,
        GRANT,
        {
          run: "PANEL.SET ops VOTERS eve",
          reply:
            "(error) NOPERM the panel 'ops' changes only by its own vote; attach this command to a vote with a threshold of at least 3",
        },
      ],
      run(context, [name, revision, ...args]) {
        const grant = grantArguments(context, args);
        const panel = existingPanel(context, name!);
        checkMayGrant(context, panel);
        checkMayGivePermissions(context);
        checkUsersExist(
          context,
          grant.openers.map((opener) => opener.name),
        );
        if (integerArgument(revision!) !== panel.revision) throw pollErrors.panelRevision(panel.revision);
        return integer(writePanel(context, { ...panel, grant }));
      },
    },
    {
      name: "PANEL.LIST",
      arity: -1,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary: "Returns the names of up to 100 panels, in order. `AFTER` continues after a panel.",
      syntax: "PANEL.LIST [AFTER panel]",
      examples: [CREATE, { run: "PANEL.LIST", reply: '1) "ops"' }],
      run: (context, args) => array(listPanels(context, afterArgument(args), LISTED_MAX).map(bulk)),
    },
    {
      name: "PANEL.REVOKE",
      arity: 2,
      flags: ["write", "admin", "fast"],
      keys: NO_KEYS,
      summary: "Takes all permissions from a panel and from its open votes. Returns 0 if it has none.",
      syntax: "PANEL.REVOKE panel",
      examples: [CREATE, GRANT, { run: "PANEL.REVOKE ops", reply: "(integer) 1" }],
      run(context, [name]) {
        const panel = existingPanel(context, name!);
        checkMayGrant(context, panel);
        if (panel.grant === undefined) return integer(0);
        writePanel(context, { ...panel, grant: undefined });
        return integer(1);
      },
    },
    {
      name: "PANEL.SET",
      arity: -4,
      flags: ["write", "grows"],
      keys: NO_KEYS,
      summary:
        "Creates a panel, or replaces its voters, and returns its revision. A voter is a user, or `key:` and an Ed25519 public key in hexadecimal. Only the creator and administrators may change a panel. After `SELF` or a grant, only its own vote may.",
      syntax: "PANEL.SET panel [SELF threshold] VOTERS voter[=weight] ...",
      examples: [
        { run: "PANEL.SET ops SELF ALL VOTERS ann", reply: "(integer) 1" },
        { run: "VOTE.OPEN ops grow 60000 THEN 5 PANEL.SET ops VOTERS ann bob", reply: "(integer) 1" },
        { run: "VOTE.CAST 1 ann yes", reply: "approved" },
      ],
      ignoresMemoryLimit: ([panel]) => isSystemPanel(panel!),
      run: (context, args) => integer(setPanel(context, args)),
    },
    {
      name: "PANEL.VOTERS",
      arity: 2,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary: "Returns the voters of a panel with their weights, in order of their names.",
      syntax: "PANEL.VOTERS panel",
      examples: [
        CREATE,
        { run: "PANEL.VOTERS ops", reply: '1) 1) "ann"\n   2) (integer) 1\n2) 1) "bob"\n   2) (integer) 2' },
      ],
      run: (context, [name]) => votersReply(context, existingPanel(context, name!)),
    },
  ],
};
