// Compiles the code of docs/client.md.
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "vitest";
import { IMPORT, snippets } from "./docs-snippets.ts";

const root = join(import.meta.dirname, "../../..");

describe("docs/client.md", () => {
  it("has code that compiles in strict mode", () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), "quorate-docs-"));
    const files = snippets.map((code, at) => {
      const imports = code.match(IMPORT)?.join("") ?? "";
      const ambient = /const client = connect/.test(code)
        ? ""
        : 'declare const client: import("@quorate/client").Client;\n';
      const body = code.replace(IMPORT, "");
      const file = join(directory.path, `snippet-${at}.ts`);
      writeFileSync(file, `${imports}${ambient}export const run = async () => {\n${body}\n};\n`);
      return file;
    });
    const base = join(root, "packages/client/tsconfig.json");
    const paths = { "@quorate/client": [join(root, "packages/client/src/index.ts")] };
    const options = {
      ...{ paths, rootDir: "/", noEmit: true, isolatedDeclarations: false, declaration: false },
      ...{
        noUnusedLocals: false,
        module: "preserve",
        moduleResolution: "bundler",
        lib: ["es2023", "dom", "dom.iterable", "dom.asynciterable"],
      },
    };
    writeFileSync(
      join(directory.path, "tsconfig.json"),
      JSON.stringify({ extends: base, compilerOptions: options, include: [], files }),
    );
    const tsc = join(root, "scripts/node_modules/typescript/bin/tsc");
    const run = () => execFileSync(process.execPath, [tsc, "-p", directory.path], { encoding: "utf8", stdio: "pipe" });
    try {
      run();
    } catch (error) {
      throw new Error((error as { stdout: string }).stdout);
    }
  });
});
