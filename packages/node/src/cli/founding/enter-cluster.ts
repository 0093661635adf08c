// Takes a replica from an empty volume to one that can run: it forms the cluster with the other founders, or joins it.
// Each step can be repeated after a crash.
import { setTimeout } from "node:timers/promises";
import { equalBytes, fromHex, type Genesis, genesisHash, toHex } from "@quorate/core";
import { Founding, type FoundingState } from "@quorate/engine";
import { createNodeCrypto, joinWords, publicKeyOf } from "@quorate/replica";
import {
  fetchCertificates,
  InquiryError,
  keepCertificates,
  listenWithSecret,
  requestJoin,
} from "@quorate/replica/open";
import { keyOfSeed, type Logger, newSeed, printAddress, tokenKeyOf } from "@quorate/server";
import { printGenesis, readGenesis } from "../../config/genesis-file.ts";
import type { JoinConfig } from "../../config/join-config.ts";
import type { LoadedConfig } from "../../config/load-config.ts";
import { explainAdmission, explainWait, type WaitLog } from "./explain-wait.ts";
import { copyFirstBackup } from "./first-backup.ts";
import { firstGenesis } from "./first-genesis.ts";
import { type Answer, type Founders, requestSchema } from "./founders.ts";
import { configProblem } from "./problem.ts";
import type { Volume, VolumeState } from "./volume.ts";

export interface EntryOptions extends Pick<LoadedConfig, "config" | "env"> {
  readonly join: JoinConfig;
  readonly volume: Volume;
  readonly founders: Founders;
  readonly waits: WaitLog;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** A member answers 100 inquiries a second, so rounds take longer with many founders. */
const ROUND_MS = 250;
const ROUND_MS_PER_FOUNDER = 25;
const ASK_AGAIN_MS = 1_000;
const READS_BACKUP = { what: "the replica reads the backup of join.restore", todo: "wait" };

/** Resolves with the way in which the replica has entered. Rejects if the signal aborts. */
export async function enterCluster(options: EntryOptions, state: VolumeState): Promise<"founded" | "admitted"> {
  const { privateKey, secret } = options.founders.options;
  const entry = new Entry(options, state);
  const answer = async (request: unknown) => entry.answer(request);
  const close = await listenWithSecret(options.config.peers.listen, privateKey, { secret, answer });
  try {
    return await entry.run();
  } finally {
    await close();
  }
}

const foundingStateOf = (state: VolumeState): FoundingState =>
  state.phase === "new"
    ? state
    : { phase: state.phase === "proposed" ? "proposed" : "formed", cluster: state.genesis.clusterId };

class Entry {
  readonly #options: EntryOptions;
  readonly #founding: Founding;
  #state: VolumeState;

  constructor(options: EntryOptions, state: VolumeState) {
    const { config, founders, join } = options;
    this.#options = options;
    this.#state = state;
    const key = toHex(publicKeyOf(founders.options.privateKey));
    this.#founding = new Founding(
      {
        name: config.member,
        key,
        founders: [...join.founders.keys()],
        restores: join.restore !== undefined,
        pinned: join.cluster,
      },
      foundingStateOf(state),
    );
  }

  answer(json: unknown): Answer | undefined {
    const request = requestSchema.safeParse(json).data;
    const report = request?.kind === "report" ? this.#founding.answer(request.report) : undefined;
    if (request?.kind !== "report" || report === undefined) return undefined;
    const state = this.#state;
    return {
      report,
      genesis: state.phase !== "new" && request.report.phase === "new" ? printGenesis(state.genesis) : undefined,
    };
  }

  async run(): Promise<"founded" | "admitted"> {
    const { founders, logger, volume } = this.#options;
    while (this.#state.phase !== "formed") await this.#round();
    const { genesis } = this.#state;
    const key = publicKeyOf(founders.options.privateKey);
    const isFounder = genesis.members.some(({ publicKey }) => equalBytes(publicKey, key));
    await (isFounder ? this.#beginHistory(genesis) : this.#getAdmitted(genesis));
    await volume.complete(genesis);
    logger.info({ cluster: genesis.clusterId }, isFounder ? "formed a new cluster" : "admitted as a joining member");
    return isFounder ? "founded" : "admitted";
  }

  async #round(): Promise<void> {
    const { founders, join, volume, waits } = this.#options;
    const founding = this.#founding;
    const answers = await founders.reports(founding.beginRound(), founding.report);
    this.#options.signal.throwIfAborted();
    const step = founding.endRound(answers.map(({ report }) => report));
    if (step.kind === "wait") {
      waits.report(explainWait(step, founders, join.cluster), founders);
      return await this.#pause(ROUND_MS + ROUND_MS_PER_FOUNDER * join.founders.size);
    }
    let next = this.#state;
    if (step.kind === "propose" && join.restore !== undefined) waits.current = READS_BACKUP;
    if (step.kind === "propose") next = { phase: "proposed", genesis: await firstGenesis(this.#options, step.members) };
    else if (step.kind === "adopt") {
      const { genesis = "" } = answers.find(({ report }) => report === step.from)!;
      next = { phase: step.from.phase, genesis: readGenesis(genesis, step.from.name) };
    } else if (next.phase !== "new") next = { ...next, phase: "formed" };
    this.#state = await volume.write(next);
    founding.stored(foundingStateOf(next));
  }

  async #beginHistory(genesis: Genesis): Promise<void> {
    const { initialState: hash } = genesis;
    if (hash !== undefined) this.#options.waits.current = READS_BACKUP;
    if (hash !== undefined && (await copyFirstBackup(this.#options, hash))?.hash !== hash)
      throw configProblem("join.restore", "the cluster starts with a backup; give all founders the same file");
    await this.#options.volume.beginHistory(genesis);
  }

  async #getAdmitted(genesis: Genesis): Promise<void> {
    const { founders, waits } = this.#options;
    for (;;) {
      for (const name of this.#founding.beginRound())
        if (await this.#askForAdmission(name, genesis).catch((error: unknown) => founders.failed(name, error))) return;
      waits.report(explainAdmission(founders, genesis.clusterId), founders);
      await this.#pause(ASK_AGAIN_MS);
    }
  }

  /** The steps of `quorate join`, with a token that this replica has made. */
  async #askForAdmission(member: string, genesis: Genesis): Promise<boolean> {
    const { config, founders, join } = this.#options;
    const { addresses, privateKey, signal } = founders.options;
    const { key, name } = this.#founding.report;
    const seed = newSeed();
    const request = { kind: "invite", cluster: genesis.clusterId, name, key, tokenKey: tokenKeyOf(seed) } as const;
    const invited = await founders.ask(member, request);
    if (invited === undefined) return false;
    const hash = genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
    const asked = { address: addresses.get(member)!, genesisHash: hash, privateKey, signal };
    await keepCertificates(
      config.data,
      hash,
      await fetchCertificates(asked, genesis, { ...invited, certificatesHash: fromHex(invited.certificatesHash) }),
    );
    if (invited.isKnown) return true;
    const address = printAddress(join.address);
    const answer = await requestJoin(asked, joinWords({ ...asked, name, address, token: keyOfSeed(seed) }));
    if ("error" in answer) throw new InquiryError(answer.error);
    return true;
  }

  #pause(ms: number): Promise<void> {
    return setTimeout(ms, undefined, { signal: this.#options.signal });
  }
}
