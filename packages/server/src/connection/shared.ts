// The parts that all connections of a replica use. The replica owns one such object.
import type { CommandTable, TableEntry } from "@quorate/machine";
import { type Access, type AccessHost, createAccess } from "../access/access.ts";
import { SignedCommands } from "../access/signed-commands.ts";
import { TenantConnections } from "../access/tenant-connections.ts";
import { Gate } from "../gate/gate.ts";
import { AbandonedCommands } from "./abandoned.ts";
import type { HandlerFactory } from "./extension.ts";
import { Freezes } from "./freezes.ts";
import { NameTable } from "./names.ts";
import { Refusals } from "./refusals.ts";
import { WorkQueue } from "./work-queue.ts";

export class SharedByConnections {
  /** The queue for commands that the engine does not run: commands that servers answer themselves, and stale reads. */
  readonly work: WorkQueue = new WorkQueue();
  readonly gate: Gate = new Gate();
  readonly abandoned: AbandonedCommands = new AbandonedCommands();
  readonly ofTenants: TenantConnections = new TenantConnections();
  readonly handlerFactories: readonly HandlerFactory[];
  readonly freezes: Freezes;
  readonly refusals: Refusals;
  readonly signedCommands: SignedCommands;
  /** The number of unanswered writes, over all connections. */
  openWrites = 0;
  /** The number of commands whose outcome the replica has yet to report, over all connections. */
  dueOutcomes = 0;
  /** The memory of the replies that wait for a turn at the gate, over all connections. */
  waitingReplyBytes = 0;
  readonly #replica: AccessHost;
  #trustedAccess: Access | undefined;
  #named: { readonly commands: CommandTable; readonly names: NameTable<TableEntry> } | undefined;

  /**
   * Creates the objects that all connections of a replica share. The replica's properties `commands` and `changes` must already
   * be set.
   */
  constructor(replica: AccessHost, handlerFactories: readonly HandlerFactory[]) {
    this.#replica = replica;
    this.freezes = new Freezes(replica);
    this.refusals = new Refusals(replica);
    this.signedCommands = new SignedCommands(replica);
    this.handlerFactories = handlerFactories;
  }

  get names(): NameTable<TableEntry> {
    const { commands } = this.#replica;
    if (this.#named?.commands !== commands) this.#named = { commands, names: new NameTable(commands) };
    return this.#named.names;
  }

  /**
   * The access control for callers in the same process, such as `call`. It needs no sign-in and refuses nothing, but still
   * replaces passwords by hashes before they reach the log.
   */
  get trustedAccess(): Access {
    this.#trustedAccess ??= trusting(createAccess(this.#replica));
    return this.#trustedAccess;
  }
}

function trusting(users: Access): Access {
  return {
    open: true,
    anonymous: "",
    anonymousStamp: undefined,
    permissionsOf: (user) => users.permissionsOf(user),
    tenantStepsOf: (user) => users.tenantStepsOf(user),
    connect: () => () => {},
    signIn: (user, secret, source) => users.signIn(user, secret, source),
    catchUp: () => users.catchUp(),
    signedIn: (user, isConfirmed) => users.signedIn(user, isConfirmed),
    refusal: () => undefined,
    refusalFor: () => undefined,
    onRevoked: (user, listener) => (user === "" ? () => {} : users.onRevoked(user, listener)),
    seal: (words) => users.seal(words),
    acceptsCertificate: (user) => users.acceptsCertificate(user),
  };
}
