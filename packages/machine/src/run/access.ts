// Answers the questions of modules about permissions. `authorize.ts` has the rules.

import { spend } from "@quorate/counters";
import type { Owner } from "../access/owners.ts";
import type { Permissions } from "../access/permissions.ts";
import { SYSTEM } from "../access/principals.ts";
import type { StoredUser } from "../access/users.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Arguments, KeyAccess, KnownCommand } from "../base/command.ts";
import { denialOf, isAdministrator, keyFilterOf, permissionsOf, permitsKey } from "./authorize.ts";
import type { Access } from "./host.ts";
import type { KernelContext } from "./kernel-context.ts";

/** The steps for one permission check by a module. The patterns of the user's rules cost further steps. */
const PERMIT_STEPS = 2;
/**
 * The work that is charged for looking up a user. Its unit is the *op* of the work counters in counted code, about 4 ns. The
 * lookup is not charged in steps, so that a script has the same number of steps for its own work whichever user runs it. The
 * counters have their own limit, so the charge still stops a module that looks up users in a loop.
 */
const USER_OPS = 64;

export class ContextAccess implements Access {
  readonly #context: KernelContext;

  constructor(context: KernelContext) {
    this.#context = context;
  }

  get owner(): Owner {
    spend(USER_OPS);
    return this.#context.owners.of(this.#context.user);
  }

  get isAdministrator(): boolean {
    spend(USER_OPS);
    return isAdministrator(this.#context, this.#context.via);
  }

  get keyFilter(): ((key: ByteString) => boolean) | undefined {
    spend(USER_OPS);
    return keyFilterOf(this.#context);
  }

  get usersRevision(): number {
    spend(USER_OPS);
    return this.#context.users.revision;
  }

  permits(command: KnownCommand, words?: Arguments): boolean {
    this.#context.meter.step(PERMIT_STEPS);
    return denialOf(this.#context, command, words, this.#context.authority) === undefined;
  }

  permitsKey(command: KnownCommand, key: ByteString, access: KeyAccess): boolean {
    this.#context.meter.step(PERMIT_STEPS);
    return permitsKey(this.#context, command, key, access);
  }

  audit(event: string, key: ByteString, user?: string): void {
    this.#context.log.report(event, key, user);
  }

  isApprovedBy(panel: ByteString): boolean {
    const { authority } = this.#context;
    return authority.kind === "panel" && authority.panel === panel;
  }

  permissionsOf(owner: Owner): Permissions | undefined {
    const { owners, users } = this.#context;
    spend(USER_OPS);
    return permissionsOf({ user: owners.userOf(owner), users });
  }

  exists(owner: Owner): boolean {
    const { owners, users } = this.#context;
    spend(USER_OPS);
    const user = owners.userOf(owner);
    return user === SYSTEM || users.idOf(user) !== undefined;
  }

  readUser(name: ByteString): StoredUser | undefined {
    return this.#context.users.read(name);
  }
}
