// The sign-in of one connection. It counts for the user of that moment, not for the name.
import type { KnownUser, UserDirectory } from "./user-directory.ts";

export interface SignIn {
  /** The database of the user's tenant; 0 if it has none. */
  readonly tenant: number;
  readonly hasKey: boolean;
  /** False for good once the user is a new one of the same name, or has lost a key, or its binding to this replica. */
  readonly isValid: boolean;
}

export const NO_SIGN_IN: SignIn = { tenant: 0, hasKey: false, isValid: true };

export class UserSignIn implements SignIn {
  readonly tenant: number;
  readonly #users: UserDirectory;
  readonly #name: string;
  /** At the last check. */
  #user: KnownUser | undefined;
  #hasEnded = false;

  constructor(users: UserDirectory, name: string) {
    this.#users = users;
    this.#name = name;
    this.#user = users.find(name);
    this.tenant = this.#user?.tenant ?? 0;
  }

  get hasKey(): boolean {
    return this.#user !== undefined && this.#user.keys.length > 0;
  }

  /** A missing user has no permissions, so it needs no check here. */
  get isValid(): boolean {
    const before = this.#user;
    const user = this.#users.find(this.#name);
    if (user !== before && user !== undefined) {
      this.#hasEnded ||= before === undefined ? user.tenant !== this.tenant : this.#users.endsSignIns(before, user);
      this.#user = user;
    }
    return !this.#hasEnded;
  }
}
