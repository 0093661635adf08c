// Tenant commands.

import { USER_NAME } from "../../access/users.ts";
import { SUBJECTS } from "../../accounts/suspensions.ts";
import { QUOTAS, type Tenant } from "../../accounts/tenants.ts";
import { accessErrors } from "../../base/access-errors.ts";
import { rangedInteger, word } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { syntaxError } from "../../base/errors.ts";
import { U48_MAX } from "../../base/packing.ts";
import { array, bulk, integer, NULL, OK, type Reply } from "../../base/reply.ts";
import { suspendableKinds } from "../../run/background-work.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { release } from "../../run/release.ts";
import { checkMayGivePermissions } from "./trust.ts";

function checkedName(name: ByteString): ByteString {
  if (!USER_NAME.test(name)) throw accessErrors.tenantName();
  return name;
}

export function existingTenant({ tenants }: KernelContext, name: ByteString): Tenant {
  const tenant = tenants.named(checkedName(name));
  if (tenant === undefined) throw accessErrors.noTenant(name);
  return tenant;
}

function withQuotas(before: Tenant, args: Arguments): Tenant {
  let tenant = before;
  for (let at = 0; at < args.length; at += 2) {
    const quota = QUOTAS.find((each) => each === word(args[at]));
    const value = args[at + 1];
    if (quota === undefined || value === undefined) throw syntaxError();
    tenant = { ...tenant, [quota]: rangedInteger(value, 0, U48_MAX, accessErrors.tenantQuota) };
  }
  return tenant;
}

/** Removes a tenant. Its keys disappear immediately; later commits delete its other records. */
function removeTenant(context: KernelContext, tenant: Tenant): void {
  context.databases.visit(tenant.database, () => {
    for (const { id } of context.derivedIndexes.detachCaptures()) context.suspensions.remove(SUBJECTS.derivedIndex(id));
    context.keys.flush();
  });
  for (const kind of suspendableKinds(context))
    context.suspensions.remove(SUBJECTS.kindOfTenant(kind, tenant.database));
  context.tenants.remove(tenant);
  context.databases.forget(tenant.database);
  release(context, tenant.database);
}

function tenantReply({ tenants }: KernelContext, tenant: Tenant): Reply {
  const { bytes, keys } = tenants.usageOf(tenant.database);
  const quotas = QUOTAS.map((quota) => [`${quota}-max`, tenant[quota]] as const);
  const fields = [["database", tenant.database], ["keys", keys], ["bytes", bytes], ...quotas] as const;
  return { kind: "map", entries: fields.map(([name, value]) => [bulk(name), integer(value)]) };
}

const CREATE = { run: "TENANT.SET shop KEYS 100000 BYTES 50000000", reply: "OK" };

export const tenantCommands: BuiltInFamily = {
  name: "tenant",
  title: "Tenants",
  commands: [
    {
      name: "TENANT.DROP",
      arity: 2,
      flags: ["write", "no-multi", "admin"],
      keys: NO_KEYS,
      summary:
        "Removes a tenant with its keys, scripts, timers, panels and votes. Returns 0 if there is none. Remove its users first.",
      syntax: "TENANT.DROP name",
      examples: [
        CREATE,
        { run: "TENANT.DROP shop", reply: "(integer) 1" },
        { run: "TENANT.DROP shop", reply: "(integer) 0" },
      ],
      run(context, [name]) {
        const { config } = context;
        const tenant = context.tenants.named(checkedName(name!));
        if (tenant === undefined) return integer(0);
        const user = context.users.list(config.usersMax).find((each) => each.tenant === tenant.database);
        if (user !== undefined) throw accessErrors.tenantHasUsers(user.name);
        removeTenant(context, tenant);
        return integer(1);
      },
    },
    {
      name: "TENANT.GET",
      arity: 2,
      flags: ["readonly", "no-multi", "admin", "when-diverged"],
      keys: NO_KEYS,
      summary:
        "Returns the number of a tenant's database, its keys and bytes, and its quotas. Null if there is no such tenant.",
      syntax: "TENANT.GET name",
      examples: [
        { run: "TENANT.SET blog KEYS 1000", reply: "OK" },
        {
          run: "TENANT.GET blog",
          reply: [
            ' 1) "database"\n 2) (integer) 16\n 3) "keys"\n 4) (integer) 0\n 5) "bytes"\n 6) (integer) 0',
            ' 7) "keys-max"\n 8) (integer) 1000\n 9) "bytes-max"\n10) (integer) 0',
            '11) "connections-max"\n12) (integer) 0\n13) "steps-max"\n14) (integer) 0',
          ].join("\n"),
        },
      ],
      run(context, [name]) {
        const tenant = context.tenants.named(checkedName(name!));
        return tenant === undefined ? NULL : tenantReply(context, tenant);
      },
    },
    {
      name: "TENANT.LIST",
      arity: 1,
      flags: ["readonly", "no-multi", "admin"],
      keys: NO_KEYS,
      summary: "Returns the names of all tenants in order.",
      syntax: "TENANT.LIST",
      examples: [CREATE, { run: "TENANT.LIST", reply: '1) "shop"' }],
      run: ({ tenants }) => array(tenants.list().map(({ name }) => bulk(name))),
    },
    {
      name: "TENANT.SET",
      arity: -2,
      flags: ["write", "no-multi", "admin"],
      keys: NO_KEYS,
      summary:
        "Creates a tenant, or changes its quotas; 0 stands for no quota. CONNECTIONS applies to each replica, and STEPS to each second. `USER.SET name TENANT tenant` creates a user of the tenant.",
      syntax: "TENANT.SET name [KEYS count] [BYTES count] [CONNECTIONS count] [STEPS count]",
      examples: [CREATE, { run: "TENANT.SET shop CONNECTIONS 200 STEPS 500000", reply: "OK" }],
      run(context, [name, ...args]) {
        checkMayGivePermissions(context);
        const { tenants, users } = context;
        const existing = tenants.named(checkedName(name!));
        const before = existing ?? tenants.create(name!);
        const tenant = withQuotas(before, args);
        if (tenant.steps !== before.steps) tenants.forgive(tenant);
        const isChanged = existing !== undefined && QUOTAS.some((quota) => tenant[quota] !== existing[quota]);
        if (isChanged) users.touch();
        tenants.write(isChanged ? { ...tenant, changedAt: users.revision } : tenant);
        return OK;
      },
    },
  ],
};
