// Runs the commands of docs/ledger-migration.md in a folder.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { temporaryDirectory } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";

const PAGE = readFileSync(new URL("../../../docs/ledger-migration.md", import.meta.url), "utf8");
const LINES = [...PAGE.matchAll(/```sh\n(.*)\n```/g)].map(([, line = ""]) => line);

export class Guide {
  readonly folder = temporaryDirectory("ledger-migration");
  readonly variables = { BLOCK: "", ROOT: "" };

  /**
   * Finds the command in docs/ledger-migration.md that contains `words`, and returns the program and the arguments that run it against
   * the replica at `url`.
   */
  async command(words: string, url = "", more = ""): Promise<readonly string[]> {
    const line = LINES.find((each) => each.includes(words))!
      .replace(/^quorate/, (await quorateCommand()).join(" "))
      .replace("http://127.0.0.1:8001", url)
      .replace(/\$(BLOCK|ROOT)/g, (_, name: "BLOCK" | "ROOT") => this.variables[name]);
    return ["sh", "-ec", `cd ${this.folder}; exec ${line} ${more}`];
  }

  async run(words: string, url?: string, more?: string): Promise<string> {
    const [program = "", ...args] = await this.command(words, url, more);
    return (await promisify(execFile)(program, args)).stdout;
  }

  read(name: string): string {
    return readFileSync(join(this.folder, name), "utf8");
  }
}
