// `@quorate/client/keys`: acts as a user that has a key. The keys have the format of the keys of voters.
export { type KeyUserOptions, keyUser } from "./signing-fetch.ts";
export { generateUserKey, importUserKey, type UserKey } from "./user-key.ts";
