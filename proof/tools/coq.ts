// Runs Coq and OCaml on copies of the sources. A file is compiled again only if it or one of its imports has changed.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

export const ROOT = join(import.meta.dirname, "../..");
export const BUILD = join(ROOT, ".campaign/proof");

const FILES = readdirSync(join(ROOT, "proof"), { encoding: "utf8", recursive: true })
  .filter((file) => file.endsWith(".v"))
  .sort();
/** The sources of the program that replays a trace, each after those that it uses. */
const DRIVER = ["trace.ml", "members.ml", "replica.ml", "driver.ml"];
/** Commands that assume a statement, leave a proof unfinished, or turn a check of Coq off. */
const FORBIDDEN = /\b(Abort|Admitted|admit|Axioms?|Conjectures?|Hypothes[ie]s|Parameters?|Unset|Variables?)\b/;
const STATEMENT = /^(?:Theorem|Example|Lemma) (\w+)/gm;
const NO_ASSUMPTIONS = "Closed under the global context";

export const readSource = (file: string): string => readFileSync(join(ROOT, "proof", file), "utf8");
const statementsIn = (text: string): string[] => [...text.matchAll(STATEMENT)].map(([, name]) => name!);

export function hasCoq(): boolean {
  return spawnSync("coqc", ["-v"]).status === 0 && spawnSync("ocamlopt", ["-v"]).status === 0;
}

export class ProofError extends Error {
  /** The statement whose proof Coq has refused, if there is one. */
  readonly statement: string | undefined;

  constructor(message: string, statement?: string) {
    super(message);
    this.statement = statement;
  }
}

export class Build {
  readonly #folder: string;
  readonly #read: (file: string) => string;
  readonly #version: string;

  constructor(folder = BUILD, read = readSource) {
    this.#folder = folder;
    this.#read = read;
    mkdirSync(folder, { recursive: true });
    this.#version = this.#run("coqc", "-v");
  }

  /** Checks all proofs, and that none relies on an axiom. Returns the names of the theorems and examples. */
  checkProofs(): readonly string[] {
    for (const file of FILES) {
      const [word] = FORBIDDEN.exec(this.#read(file)) ?? [];
      if (word !== undefined) throw new ProofError(`${file} uses "${word}"; prove the statement instead`);
    }
    const hashes = FILES.map((file) => this.compile(file));
    // The search for words would miss an axiom of a library.
    const results = ["Theorems.v", "Examples.v"].flatMap((file) => statementsIn(this.#read(file)));
    const audit = `From Quorate Require Import Theorems Examples.
      Definition results := (${results.map((name) => `@${name}`).join(", ")}).
      Print Assumptions results.`;
    this.#once("Audit.v", [audit, ...hashes], () => {
      const assumptions = this.#coq("Audit.v", audit).trim();
      if (assumptions !== NO_ASSUMPTIONS) throw new ProofError(`the proofs rely on assumptions:\n${assumptions}`);
    });
    return results;
  }

  /** Checks one file and its imports. Returns a hash of their sources. */
  compile(file: string): string {
    const text = this.#read(file);
    const imports = [...text.matchAll(/^From Quorate Require \w+ (.*)\.$/gm)].flatMap(([, names]) => names!.split(" "));
    const hashes = imports.map((name) => this.compile(`${name.replace(".", "/")}.v`));
    return this.#once(file, [text, ...hashes], () => this.#coq(file, text));
  }

  /** Builds the program that replays a trace, and returns its path. */
  buildDriver(): string {
    const texts = DRIVER.map((file) => this.#read(`replay/${file}`));
    this.#once("driver", [...texts, this.compile("replay/Extract.v")], () => {
      for (const [at, file] of DRIVER.entries()) this.#write(file, texts[at]!);
      const flags = ["-alert", "-deprecated", "-inline", "100"];
      this.#run("ocamlopt", ...flags, "model.mli", "model.ml", ...DRIVER, "-o", "driver");
    });
    return join(this.#folder, "driver");
  }

  /** Calls `make`, unless its last call for this name has succeeded with the same inputs. Returns their hash. */
  #once(name: string, inputs: readonly string[], make: () => void): string {
    const hash = createHash("sha256").update(this.#version).update(JSON.stringify(inputs)).digest("hex");
    const path = join(this.#folder, `${name}.hash`);
    if (existsSync(path) && readFileSync(path, "utf8") === hash) return hash;
    rmSync(path, { force: true });
    make();
    writeFileSync(path, hash);
    return hash;
  }

  #coq(file: string, text: string): string {
    this.#write(file, text);
    try {
      return this.#run("coqc", "-noglob", "-Q", ".", "Quorate", file);
    } catch (error) {
      const { message } = error as Error;
      const line = Number(/line (\d+).*\nError/.exec(message)?.[1] ?? 0);
      throw new ProofError(message, statementsIn(text.split("\n", line).join("\n")).at(-1));
    }
  }

  #write(file: string, text: string): void {
    const path = join(this.#folder, file);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }

  #run(program: string, ...args: readonly string[]): string {
    const { error, status, stderr, stdout } = spawnSync(program, args, { cwd: this.#folder, encoding: "utf8" });
    if (status !== 0) throw new ProofError(`${program} has failed: ${error?.message ?? stderr.trim()}`);
    return stdout;
  }
}
