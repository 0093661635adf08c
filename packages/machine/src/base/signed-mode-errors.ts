// The errors of signed-command mode, and of the keys and bindings of users.

import { type DeclaredErrors, declareErrors } from "./command-error.ts";

const WORDS = {
  signedModeNoUser:
    "NOPERM in signed-command mode, this command needs a user; sign in, or pass a user that is bound to this member",
  signedModeSignature:
    "NOPERM the command has no valid signature of its user for this cluster; send it with a client that has the user's key",
  signedModeRepeated:
    "INDETERMINATE the signed command has run before, and its reply was too long to keep; read its result",
  signedModeTooEarly:
    "ERR the signed command is valid for more than {0} ms, so it was not applied; a member could submit it again in its last hour; sign an earlier notAfter, or use a session",
  signedModeUnbound:
    "NOPERM the user is not bound to the member that has written the command; use another replica, or ask an administrator for USER.SET name MEMBER member",
  signedModeAdministration: "NOPERM in signed-command mode, only a user with a key or a vote can run '{0}'",
  signedModeOpenCluster:
    "NOPERM this cluster in Byzantine mode is open, and each member could undo permissions; restore its backup with --secure, or create a cluster with quorate init --secure or quorate local --admin",
  signedModeNoAdministrator:
    "ERR in Byzantine mode, an administrator needs a key; first run USER.SET name KEY public-key +@all",
  signedModeUnboundUsers:
    "ERR {0} could not sign in at any replica in signed-command mode; first run USER.SET name MEMBER member for each, or give it a KEY, or turn it OFF",
  userKey: "ERR give the public key as 32 bytes in lower-case hex, as quorate key make prints it",
  userKeyOfDefault: "ERR the user 'default' cannot have a key; choose another name",
  userKeysAndMembers: "ERR a user has keys or is bound to members, not both; add NOKEYS or NOMEMBERS before the option",
  userTooManyKeys: "ERR a user has at most {0} keys; remove the old ones with NOKEYS",
  userMemberUnknown: "ERR there is no member, spare, observer or invitation '{0}'; see quorate member list",
} as const;

export const signedModeErrors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);
