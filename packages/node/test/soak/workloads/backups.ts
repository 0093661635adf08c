// `quorate backup` copies the data of random replicas, also during faults. It decrypts and verifies each file.
import { execFile } from "node:child_process";
import { rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { pause } from "@quorate/test-kit";
import { EXIT } from "../../../src/cli/base/exit-code.ts";
import { Failure } from "../failure.ts";
import { KEPT } from "../growth.ts";
import type { Replicas } from "../replicas.ts";
import type { Soak, Workload } from "../soak.ts";
import { KEYS } from "../users.ts";

const NAME = "backups";
const PAUSE_SECONDS = 20;

/** Runs `quorate backup` against a replica, and returns the path of the file, which replaces the previous backup. */
export async function takeBackup({ cluster, encryptionFile, entry }: Replicas, index: number): Promise<string> {
  const file = join(dirname(encryptionFile), "last.backup");
  const key = join(dirname(encryptionFile), "admin.key");
  rmSync(file, { force: true });
  writeFileSync(key, KEYS.admin.pem, { mode: 0o600 });
  const options = ["--url", cluster.httpUrl(index), "--user-key", key, "--encryption-file", encryptionFile];
  await promisify(execFile)(process.execPath, [entry, "backup", file, ...options]).catch(({ code, stderr }) => {
    // `in time`: the replica was frozen during the request.
    const isOfFault = code === EXIT.unavailable || stderr.includes("in time");
    throw new Failure("fail", isOfFault ? "UNAVAILABLE" : `exit code ${code}`, stderr);
  });
  return file;
}

export function backups({ journal, replicas, rng }: Soak): Workload {
  return {
    name: NAME,
    isOccasional: true,
    async run() {
      while (!journal.isOver) {
        const file = await journal.repeat(NAME, () => takeBackup(replicas, rng.pick(replicas.members)));
        journal.measure(KEPT, statSync(file).size);
        for (let second = 0; second < PAUSE_SECONDS && !journal.isOver; second++) await pause(1000);
      }
    },
  };
}
