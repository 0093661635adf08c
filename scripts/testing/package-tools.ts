// What the tests of the published packages need to run npm and other tools.

/**
 * The environment for the programs that a test runs as a user of the published packages would. It omits the variables that npm,
 * the test runner and Quorate itself use, except for npm's registry, cache and proxy settings.
 */
export const env: NodeJS.ProcessEnv = Object.fromEntries(
  Object.entries(process.env).filter(
    ([name]) =>
      /^npm_config_(registry|cache|userconfig|.*proxy)$/i.test(name) ||
      !/^(npm_|init_cwd|node_env|node_options|vitest|quorate_|dev$|test$|test_|prod$|mode$)/i.test(name),
  ),
);

/** Throws an error with the standard output of a failed program, because compilers and linters write their errors there. */
export function throwOutput({ stdout }: { readonly stdout: string }): never {
  throw new Error(stdout);
}

/** Throws the error of a failed program with the signal that ended it, if any, because such a program may have printed nothing. */
export function throwWithSignal(error: Error & { readonly signal?: string | null }): never {
  throw error.signal ? new Error(`${error.signal}: ${error.message}`) : error;
}
