// The actions of `quorate ledger`.
import { existsSync, writeFileSync } from "node:fs";
import { operatorsVote } from "@quorate/core";
import type { Address, Hex } from "@quorate/evm";
import {
  CODE_BYTES_DEFAULT,
  Dump,
  exportLedger,
  type HistoryReport,
  type ImportReport,
  type Progress,
} from "@quorate/ledger/dump";
import { UsageError } from "../base/exit-code.ts";
import { type Context, commandName } from "../base/io.ts";
import { ledgerOf } from "../base/ledger-remote.ts";
import { bodyOf, Remote, RemoteError, type RemoteOptions } from "../base/remote.ts";
import { counted } from "../base/text.ts";
import { printVote } from "../member/print.ts";

export interface Result {
  readonly json: object;
  readonly text: string;
}

export interface PrepareOptions {
  readonly stateRoot?: Hex;
  readonly block: number;
  readonly chainId: number;
  readonly out: string;
}

const sizeOf = ({ accounts, slots }: { readonly accounts: number; readonly slots: number }): string =>
  `${counted(accounts, "account")} and ${counted(slots, "slot")}`;

export class LedgerActions {
  readonly #context: Context;
  readonly #progress: Progress;

  constructor(context: Context, progress: Progress) {
    this.#context = context;
    this.#progress = progress;
  }

  async export(
    folder: string,
    options: RemoteOptions & { readonly from?: number; readonly block?: number },
  ): Promise<Result> {
    const chain = ledgerOf(new Remote(options, this.#context.env));
    const { firstBlock, lastBlock } = await chain.request<HistoryReport>("quorate_getHistory");
    const { from = firstBlock, block: to = lastBlock } = options;
    if (from < firstBlock || to > lastBlock || from > to)
      throw new UsageError(
        `the ledger has the blocks ${firstBlock} to ${lastBlock}; give --from and --block in that order`,
      );
    const state = await exportLedger(chain, folder, { from, to }, this.#progress);
    const text = `${folder} has the blocks ${from} to ${to}, their receipts, and ${sizeOf(state)} with the state root ${state.stateRoot}`;
    return { json: { from, block: to, ...state }, text };
  }

  prepare(path: string, { stateRoot, block, chainId, out }: PrepareOptions): Result {
    if (existsSync(out)) throw new UsageError(`${out} exists; give another file with --out`);
    const dump = new Dump(path, this.#progress);
    dump.close();
    if (stateRoot !== undefined) dump.checkRoot(stateRoot);
    else if (!dump.hasRoot)
      throw new UsageError(`${path} names no root; give the stateRoot of block ${block} with --state-root`);
    const { codeBytesMax, ...counts } = dump.counts;
    const [importHash] = dump.links;
    const settings = {
      chainId,
      firstBlock: block,
      importHash,
      ...(codeBytesMax > CODE_BYTES_DEFAULT && { codeBytesMax }),
    };
    writeFileSync(out, `${JSON.stringify(settings, undefined, 2)}\n`);
    const lines = [
      `${path} has ${sizeOf(counts)} with the state root ${dump.stateRoot}`,
      `Next: ${commandName(this.#context.env)} init --ledger ${out} …`,
    ];
    return { json: { ...counts, stateRoot: dump.stateRoot, importHash }, text: lines.join("\n") };
  }

  async propose(
    verb: "admit" | "block",
    account: Address,
    options: RemoteOptions & { readonly deployer?: true },
  ): Promise<Result> {
    const [role, right] = options.deployer ? ["deployer", "DEPLOY"] : ["sender", "SEND"];
    const words = operatorsVote(`${verb} the ${role} ${account}`, [
      "ETH.PERMIT",
      account,
      right,
      verb === "admit" ? "YES" : "NO",
    ]);
    const remote = new Remote(options, this.#context.env);
    const { reply: vote } = bodyOf<{ readonly reply: number }>(await remote.post("/v1/commands", { words }));
    return { json: { vote }, text: printVote(vote, commandName(this.#context.env)) };
  }

  async import(path: string, options: RemoteOptions): Promise<Result> {
    const remote = new Remote(options, this.#context.env);
    const readReport = () => ledgerOf(remote).request<ImportReport | null>("quorate_getImport");
    const report = await readReport();
    if (report === null)
      throw new RemoteError("failed", "the ledger has no importHash; see quorate ledger prepare --help");
    const dump = new Dump(path, this.#progress);
    try {
      const { links, stateRoot, counts } = dump;
      if (links[0] !== report.hash)
        throw new RemoteError(
          "failed",
          `${path} is not the dump of this ledger: it has the hash ${links[0]}, not ${report.hash}`,
        );
      const chunks = links.length - 1;
      const awaited = async (): Promise<number> => links.indexOf((await readReport())!.next ?? links[chunks]!);
      let next = await awaited();
      let at = -1;
      let sent = 0;
      for (const chunk of dump.chunks()) {
        if (++at < next) continue;
        try {
          bodyOf(await remote.post("/v1/commands", { words: ["ETH.IMPORT", chunk, links[at + 1]] }));
          sent++;
        } catch (error) {
          // Another import, or a request whose outcome was unknown, may have sent this chunk.
          next = await awaited().catch(() => at);
          if (next <= at) throw unfinished(error, at, chunks);
        }
        this.#progress("importing", at + 1, chunks);
      }
      const text = `The ledger has all ${sizeOf(counts)} with the state root ${stateRoot}, and takes transactions.`;
      return { json: { accounts: counts.accounts, slots: counts.slots, stateRoot, chunks, sent }, text };
    } finally {
      dump.close();
    }
  }
}

function unfinished(error: unknown, done: number, chunks: number): unknown {
  if (!(error instanceof RemoteError)) return error;
  return new RemoteError(
    error.code,
    `${error.message}; the ledger has ${done} of ${chunks} chunks; run the import again to continue`,
  );
}
