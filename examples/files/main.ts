// SeaweedFS serves S3, and three replica processes store its metadata. Each replica is killed once, and starts again
// only after the other two have stored more files.

import assert from "node:assert/strict";
import { buffer } from "node:stream/consumers";
import { S3Objects } from "@quorate/replica";
import { pause } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { findSeaweedfs, INSTALL_SEAWEEDFS, S3_KEY, startSeaweedfs } from "@quorate/test-kit/seaweedfs";
import { runExample } from "../shared/processes.ts";

const bucket = "photos";
const WRITERS = 4;
const FILES_PER_KILL = 20;
const ATTEMPTS = 30;

const weed = findSeaweedfs();
if (weed === undefined) {
  console.error(`This example needs SeaweedFS. Put weed on the PATH, or run:\n\n  ${INSTALL_SEAWEEDFS.join(" ")}`);
  process.exit(1);
}

const contentOf = (key: string): Buffer => Buffer.alloc(16_384, key);

/**
 * Stores an object in SeaweedFS through S3, and retries after a failure. A retry first removes the object, because a failed PUT
 * can leave an object that is missing from listings, and a second PUT alone does not repair that.
 */
async function put(objects: S3Objects, key: string): Promise<void> {
  const location = { bucket, key };
  for (let attempt = 1; ; attempt++) {
    try {
      if (attempt > 1) await objects.remove(location);
      await objects.write(location, [contentOf(key)]);
      // The S3 client may have repeated the PUT by itself.
      assert.equal((await objects.list(location)).length, 1);
      return;
    } catch (error) {
      if (attempt === ATTEMPTS) throw error;
      await pause(200);
    }
  }
}

await runExample(async () => {
  const cluster = await startProcessCluster({ replicas: 3 });
  const addresses = cluster.serving.map((index) => `127.0.0.1:${cluster.redisPort(index)}`);
  const filer = `[redis2_sentinel]\nenabled = true\naddresses = ${JSON.stringify(addresses)}\nmasterName = "quorate"\n`;
  const objects = new S3Objects({ endpoint: await startSeaweedfs(weed, { bucket, filer }), env: S3_KEY });
  console.log("SeaweedFS stores its metadata in three replicas");

  const keys: string[] = [];
  const writeUpTo = async (total: number): Promise<void> => {
    while (keys.length < total) {
      keys.push(`album/${keys.length}.jpg`);
      await put(objects, keys.at(-1)!);
    }
  };
  const write = (count: number): Promise<unknown> => {
    const total = keys.length + count;
    return Promise.all(Array.from({ length: WRITERS }, () => writeUpTo(total)));
  };
  for (const replica of cluster.serving) {
    await Promise.all([write(WRITERS), pause(20).then(() => cluster.kill(replica))]);
    await write(FILES_PER_KILL);
    console.log(`r${replica + 1} is killed, and SeaweedFS writes ${FILES_PER_KILL} files without it`);
    await cluster.start(replica);
  }

  const listed = await objects.list({ bucket, key: "album/" });
  assert.deepEqual(listed.map(({ key }) => key).sort(), keys.toSorted());
  for (const object of listed) assert.deepEqual(await buffer(objects.read(object)), contentOf(object.key));
  console.log(`all ${listed.length} files are listed, and have their contents`);
});
