// The sign-in of one client. It is valid for the user that existed at that moment, not for a later user of the same name.
//
// The replica may be behind when it checks a secret. So a sign-in is either confirmed, because a read barrier preceded the check,
// or it ends as soon as the user loses any secret. Commands carry the stamp of the sign-in, so that the machine can refuse them
// before the replica knows that the sign-in has ended.
import type { SignInStamp } from "@quorate/core";
import type { KnownUser, UserDirectory } from "./user-directory.ts";

export interface SignIn {
  /** The name of the user, or undefined if the client has not signed in. */
  readonly user: string | undefined;
  /** The number of the database of the user's tenant; 0 if the user belongs to no tenant. */
  readonly tenant: number;
  readonly hasKey: boolean;
  /**
   * Whether the client is still signed in. It becomes false permanently once the user is replaced by a new user of the same name,
   * loses a signing key, or is no longer bound to this replica.
   */
  readonly isValid: boolean;
  readonly stamp: SignInStamp | undefined;
}

export const NO_SIGN_IN: SignIn = { user: undefined, tenant: 0, hasKey: false, isValid: true, stamp: undefined };

export class UserSignIn implements SignIn {
  readonly user: string;
  readonly tenant: number;
  readonly stamp: SignInStamp | undefined;
  readonly #users: UserDirectory;
  /**
   * The user's secrets and permissions at the last check of this sign-in. The getter `isValid` compares them with the current
   * ones.
   */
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

  /**
   * Whether the client is still signed in. It stays true if the user is deleted. That is safe, because a user that does not exist
   * has no permissions.
   */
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
