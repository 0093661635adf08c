import { constants } from "node:os";
import { expect, it } from "vitest";
import { CorruptState, deviceError, stateError, stateWriteError } from "./storage-error.ts";

const errorWith = (message: string, fields: object): Error => Object.assign(new Error(message), fields);

it.each([
  ["EMFILE", "raise the open file limit"],
  ["ENOMEM", "free some memory"],
  ["EACCES", "check the owner and the permissions"],
  ["EIO", "check the device"],
] as const)("%s of Node.js or of LMDB does not count as corruption, and has advice", (name, advice) => {
  for (const code of [name, constants.errno[name]]) {
    const { code: found, message } = stateError("open /data", errorWith("refused", { code }));
    expect(found).toBe("storage-failed");
    expect(message).toContain(`open /data: ${name}: refused; ${advice}`);
  }
});

it("an error of LMDB counts as corruption only if it describes the content of the file", () => {
  expect(stateError("read", errorWith("MDB_PANIC: Update of meta page failed", { code: -30795 })).code).toBe(
    "storage-failed",
  );
  expect(stateError("read", errorWith("MDB_CORRUPTED: Located page was wrong type", { code: -30796 }))).toBeInstanceOf(
    CorruptState,
  );
});

it("a failed transaction of LMDB names the state and its repair, and counts as corruption only if LMDB says so", () => {
  const failed = stateWriteError("/data/state-1", errorWith("MDB_BAD_TXN: Transaction must abort", { code: -30782 }));
  expect(failed).toMatchObject({ code: "storage-failed", message: expect.stringMatching(/state-1.*move that folder/) });
  expect(stateWriteError("/data", errorWith("MDB_CORRUPTED", { code: -30796 }))).toBeInstanceOf(CorruptState);
});

it("an error of a socket is not blamed on the device", () => {
  const error = errorWith("address in use", { code: "EADDRINUSE", port: 7001 });
  expect(deviceError("open /data", error)).toBe(error);
});
