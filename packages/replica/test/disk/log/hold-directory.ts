// Child process: opens a data directory, writes to its log, and waits until it is killed.
import { openDataDirectory } from "../../../src/disk/log/index.ts";

const data = await openDataDirectory({
  directory: process.argv[2]!,
  genesisHash: new Uint8Array(32).fill(7),
  clusterId: "0123456789abcdef0123456789abcdef",
  durability: "fsync",
  tuning: { segmentBytes: 4096, reservedSegments: 1, softFreeBytes: 0, keepFreeBytes: 0 },
});
for (let sequence = 1; sequence <= 50; sequence++) {
  data.blockLog!.append([{ sequence, round: sequence, bytes: new Uint8Array(200).fill(sequence) }]);
  await data.blockLog!.sync();
}
process.stdout.write("held\n");
setInterval(() => undefined, 1000);
