import { createHash } from "node:crypto";
import type { ProcessCluster } from "@quorate/test-kit/process-cluster";

/**
 * Returns one string for each replica, with its commit index and a hash of its whole state. The strings are equal only if the
 * replicas have the same state at the same commit.
 */
export async function stateHashesOf(cluster: ProcessCluster): Promise<readonly string[]> {
  const all: string[] = [];
  for (let replica = 0; replica < cluster.size; replica++) {
    const response = await fetch(`${cluster.httpUrl(replica)}/v1/backup?stale`);
    const hash = createHash("sha256");
    let isHead = true;
    let tail = Buffer.alloc(0);
    for await (const chunk of response.body!) {
      let bytes = Buffer.concat([tail, chunk]);
      if (isHead) {
        // The first line names the time, and the last 32 bytes are a hash of all that.
        const end = bytes.indexOf("\n");
        if (end < 0) continue;
        all.push(JSON.parse(bytes.toString("utf8", 0, end)).index);
        bytes = bytes.subarray(end + 1);
        isHead = false;
      }
      tail = bytes.subarray(-32);
      hash.update(bytes.subarray(0, -32));
    }
    all[all.length - 1] += ` ${hash.digest("hex")}`;
  }
  return all;
}
