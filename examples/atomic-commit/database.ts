// The prepared transactions of one PostgreSQL database, through psql. The password is in PGPASSWORD.
import { execFile } from "node:child_process";
import { promisify } from "node:util";

export class Database {
  /** Also its name as a voter. */
  readonly name: string;
  readonly #url: string;

  constructor(url: string) {
    this.name = new URL(url).pathname.slice(1);
    this.#url = url;
  }

  /** Returns the rows. */
  async query(sql: string): Promise<string[]> {
    const { stdout } = await promisify(execFile)("psql", ["-XqAt", "-v", "VERBOSITY=verbose", "-c", sql, this.#url]);
    return stdout.split("\n").filter((row) => row !== "");
  }

  /** Returns false if a constraint refuses the change. A prepared transaction keeps its locks, also across a restart. */
  async prepare(id: string, sql: string): Promise<boolean> {
    try {
      await this.query(`BEGIN; ${sql}; PREPARE TRANSACTION '${id}'`);
      return true;
    } catch (error) {
      if (hasCode(error, "23514")) return false;
      throw error;
    }
  }

  prepared(): Promise<string[]> {
    return this.query("SELECT gid FROM pg_prepared_xacts WHERE database = current_database()");
  }

  /** Does nothing if the transaction is not prepared, or if another process has ended it. */
  async end(id: string, commits: boolean): Promise<void> {
    await this.query(`${commits ? "COMMIT" : "ROLLBACK"} PREPARED '${id}'`).catch((error: unknown) => {
      if (!hasCode(error, "42704")) throw error;
    });
  }
}

/** `code` is an SQLSTATE. */
export const hasCode = (error: unknown, code: string): boolean => String(error).includes(` ${code}: `);

/** One transaction over several databases. */
export interface Work {
  readonly changes: readonly (readonly [database: Database, sql: string])[];
  /** Runs after each prepare, with their number. The example kills the coordinator here. */
  afterPrepare(count: number): void;
}
