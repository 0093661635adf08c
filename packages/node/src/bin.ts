#!/usr/bin/env node
// The `quorate` command: connects `cli/` to the process.
import { isSea } from "node:sea";
import { EXIT } from "./cli/base/exit-code.ts";
import type { HostEvent } from "./cli/base/io.ts";
import { useCompileCache } from "./compile-cache.ts";

// An older version would fail with an obscure error while it loads the program.
if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(`quorate: Node.js ${process.versions.node} is too old: install 26 or newer`);
  process.exit(EXIT.configuration);
}

// The command runs as a bundle. Node.js reads a file's source map only if this setting is on when it loads the file.
process.setSourceMapsEnabled(true);
useCompileCache(process.env);
const { runCommand } = await import("./cli/program.ts");

// A reader may close the pipe early, as in `quorate plan | head -1`.
for (const stream of [process.stdout, process.stderr]) {
  stream.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code !== "EPIPE" && error.code !== "EIO") throw error;
  });
}

// The IPC channel closes when the parent process ends, even if that was killed.
const eventOf = (event: HostEvent) => (event === "orphaned" ? "disconnect" : event);

// process.exit() would discard output that a pipe has not taken yet.
process.exitCode = await runCommand(process.argv.slice(2), {
  stdout: (text) => void process.stdout.write(text),
  stderr: (text) => void process.stderr.write(text),
  env: process.env,
  host: {
    // Without the flag, V8 would discard the optimized code of an idle replica. The executable has its flags built in.
    self: isSea()
      ? [process.execPath]
      : [process.execPath, "--no-memory-reducer", ...process.execArgv, import.meta.filename],
    interactive: process.stdin.isTTY === true,
    isOwnProcess: true,
    on(event, listener) {
      process.on(eventOf(event), listener);
      return () => void process.off(eventOf(event), listener);
    },
    tell: (message) => void process.send?.(message),
    receive: (listener) => void process.on("message", listener),
    exit: (code) => process.exit(code),
    killAfter: (ms) => void setTimeout(() => process.kill(process.pid, "SIGKILL"), ms).unref(),
  },
});
if (process.connected) process.disconnect?.();
