// The prepared transactions of one PostgreSQL database, through psql. The password is in PGPASSWORD.
import { execFile } from "node:child_process";
import { promisify } from "node:util";

export class Database {
  /**
   * The name of the database. The database also has this name as a voter in the vote that decides whether a transaction commits.
   */
  readonly name: string;
  readonly #url: string;

  constructor(url: string) {
    this.name = new URL(url).pathname.slice(1);
    this.#url = url;
  }

  /** Runs SQL through psql, and returns the result rows as lines of text. */
  async query(sql: string): Promise<string[]> {
    const { stdout } = await promisify(execFile)("psql", ["-XqAt", "-v", "VERBOSITY=verbose", "-c", sql, this.#url]);
    return stdout.split("\n").filter((row) => row !== "");
  }

  /**
   * Runs `sql` in a transaction, and prepares that transaction under `id`. Returns false if a constraint rejects the change. A
   * prepared transaction keeps its locks, even across a restart.
   */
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

  /**
   * Commits or rolls back the prepared transaction `id`. Does nothing if the transaction is not prepared, or if another process
   * has already finished it.
   */
  async end(id: string, commits: boolean): Promise<void> {
    await this.query(`${commits ? "COMMIT" : "ROLLBACK"} PREPARED '${id}'`).catch((error: unknown) => {
      if (!hasCode(error, "42704")) throw error;
    });
  }
}

/** Returns whether a psql error has the given SQLSTATE code. */
export const hasCode = (error: unknown, code: string): boolean => String(error).includes(` ${code}: `);

/** One transaction over several databases. */
export interface Work {
  readonly changes: readonly (readonly [database: Database, sql: string])[];
  /**
   * Called each time that a database has answered the request to prepare the transaction, with the number of answers so far. The
   * example uses it to kill the coordinator in the middle of a two-phase commit.
   */
  afterPrepare(count: number): void;
}
