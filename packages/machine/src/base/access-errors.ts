// The errors of permission rules and tenants.
import { type DeclaredErrors, declareErrors } from "./command-error.ts";

const WORDS = {
  noKeyPermission: "NOPERM this user has no permissions to access one of the keys used as arguments",
  noChannelPermission: "NOPERM this user has no permissions to access one of the channels used as arguments",
  noAllKeysPermission: "NOPERM '{0}' reaches all keys with these arguments, and this user may access only some keys",
  scriptKeyNotPermitted:
    "ERR The user executing the script can't access at least one of the keys mentioned in the command arguments",
  scriptChannelNotPermitted: "ERR The user executing the script can't publish to the channel mentioned in the command",
  signInOutdated:
    "LOADING the users have changed since this replica authenticated the client; this attempt was not applied; send the command again",

  ruleSyntax: "ERR Error in ACL SETUSER modifier '{0}': Syntax error",
  ruleName: "ERR Error in ACL SETUSER modifier '{0}': Unknown command or category name in ACL",
  ruleFirstArgument: "ERR Error in ACL SETUSER modifier '{0}': Allowing first-arg of a subcommand is not supported",
  ruleAfterAllKeys:
    "ERR Error in ACL SETUSER modifier '{0}': Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty list of patterns",
  ruleAfterAllChannels:
    "ERR Error in ACL SETUSER modifier '{0}': Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try 'resetchannels' to start with an empty list of channels",
  ruleHash:
    "ERR Error in ACL SETUSER modifier '{0}': The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters, or be one that ACL GETUSER shows",
  ruleNoSuchPassword:
    "ERR Error in ACL SETUSER modifier '{0}': The password you are trying to remove from the user does not exist",
  ruleParenthesis: "ERR Unmatched parenthesis in acl selector starting at '{0}'.",
  userRecordBytes: "OOM the user owns {0} bytes of records of the kind '{1}'; remove some first",
  userHasBelongings:
    "ERR the user '{0}' owns {1}, on which others may rely; add CASCADE to remove them too, or disable the user with OFF",
  tooManyRules: "ERR a user has at most {0} rules and {1} selectors; use wider patterns, or categories",
  patternsTooLong: "ERR the patterns of a user have at most {0} bytes together; use shorter or wider ones",
  usersTooLarge: "ERR all users and their rules may take {0} bytes of memory; remove users, or use fewer rules",
  globsTooLong:
    "ERR the patterns of a user with a wildcard before their end have at most {0} bytes together; use prefixes such as ~app:*",

  tenantName: "ERR a tenant name must have 1 to 64 letters, digits, '.', '_', '@' and '-'",
  noTenant: "ERR there is no tenant '{0}'; create it with TENANT.SET",
  tooManyTenants: "ERR a cluster has at most {0} tenants; remove one first",
  tenantHasUsers: "ERR the tenant has the user '{0}'; remove its users first",
  tenantOfUser: "ERR a user cannot change its tenant; remove the user, and create it with TENANT",
  tenantQuota: "ERR a quota must be an integer from 0 to 2^48 - 1; 0 stands for no quota",
  tenantKeys: "OOM the tenant may have {0} keys; delete some, or raise KEYS with TENANT.SET",
  tenantBytes: "OOM the tenant may store {0} bytes; delete something, or raise BYTES with TENANT.SET",
  tenantSteps: "QUOTA the tenant has used its {0} steps per second; the command was not applied; send it again later",
  foreignDatabase: "NOPERM the database belongs to another tenant; sign in again",
  reservedName: "ERR names that begin with the bytes \\x00\\x00tenant\\x00 are reserved; use another name",
} as const;

export const accessErrors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);
