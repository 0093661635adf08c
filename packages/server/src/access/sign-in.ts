// The sign-in of one client. It counts for the user of that moment, not for the name.
//
// The replica may be behind when it checks a secret. So a sign-in is either confirmed, because a read barrier preceded the check, or
// ends with each secret that the user loses. Commands carry its stamp, so that the machine refuses them before the replica knows.
import type { SignInStamp } from "@quorate/core";
import type { KnownUser, UserDirectory } from "./user-directory.ts";

export interface SignIn {
  /** Undefined: the client has not signed in. */
  readonly user: string | undefined;
  /** The database of the user's tenant; 0 if it has none. */
  readonly tenant: number;
  readonly hasKey: boolean;
  /** False for good once the user is a new one of the same name, or has lost a key, or its binding to this replica. */
  readonly isValid: boolean;
  readonly stamp: SignInStamp | undefined;
}

export const NO_SIGN_IN: SignIn = { user: undefined, tenant: 0, hasKey: false, isValid: true, stamp: undefined };

export class UserSignIn implements SignIn {
  readonly user: string;
  readonly tenant: number;
  readonly stamp: SignInStamp | undefined;
  readonly #users: UserDirectory;
  /** At the last check. */
  #known: KnownUser | undefined;
  #hasEnded = false;

  constructor(users: UserDirectory, user: string, isConfirmed: boolean) {
    this.#users = users;
    this.user = user;
    this.#known = users.find(user);
    this.tenant = this.#known?.tenant ?? 0;
    this.stamp = this.#known && { usersRevision: users.revision!, isConfirmed };
  }

  get hasKey(): boolean {
    return this.#known !== undefined && this.#known.keys.length > 0;
  }

  /** A missing user has no permissions, so it needs no check here. */
  get isValid(): boolean {
    const before = this.#known;
    const known = this.#users.find(this.user);
    if (known !== before && known !== undefined) {
      this.#hasEnded ||=
        before === undefined
          ? known.tenant !== this.tenant
          : this.#users.endsSignIns(before, known) || !this.#users.holds(this);
      this.#known = known;
    }
    return !this.#hasEnded;
  }
}
