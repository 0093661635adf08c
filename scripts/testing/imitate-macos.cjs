// A preload that gives the project's own code three properties of a Mac with Apple silicon: the platform's name, no /proc, and
// pages of 16 KiB in LMDB. It is no emulator, because the kernel and the installed packages remain those of Linux.
const fs = require("node:fs");
const { syncBuiltinESMExports } = require("node:module");
const { resolve } = require("node:path");
const { pathToFileURL } = require("node:url");

const ROOT = resolve(__dirname, "../..");
const PAGE_BYTES = 16 * 1024;

/** Returns the path or the URL of the file that has called `callee`. */
function callerOf(callee) {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Object.assign(Error, { stackTraceLimit: 1, prepareStackTrace: (_, [site]) => site?.getFileName() ?? "" });
  const holder = {};
  Error.captureStackTrace(holder, callee);
  const { stack } = holder;
  Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  return stack;
}

// Installed packages must see the real platform, because they select their native code by it.
const realPlatform = process.platform;
function platform() {
  const caller = callerOf(platform);
  const isInProject = caller.startsWith(ROOT) || caller.startsWith(pathToFileURL(ROOT).href);
  return isInProject && !caller.includes("node_modules") ? "darwin" : realPlatform;
}
Object.defineProperty(process, "platform", { get: platform });

for (const name of ["existsSync", "readFileSync", "readdirSync", "readlinkSync"]) {
  const original = fs[name];
  fs[name] = (path, ...rest) => original(/^\/proc\b/.test(String(path)) ? `/missing${path}` : path, ...rest);
}
syncBuiltinESMExports();

// LMDB gives a new file the page size of the system, unless an option names another one.
const { dlopen } = process;
process.dlopen = (addon, path, ...rest) => {
  dlopen(addon, path, ...rest);
  const { Env } = addon.exports;
  if (!path.includes("lmdb") || Env === undefined) return;
  addon.exports.Env = new Proxy(Env, {
    construct() {
      const env = new Env();
      const open = (options, ...flags) => Env.prototype.open.call(env, { pageSize: PAGE_BYTES, ...options }, ...flags);
      return Object.defineProperty(env, "open", { value: open });
    },
  });
};
