// Takes a replica from an empty volume to one that can run: it forms the cluster with the other initial members, or joins it.
// Each step can be repeated after a crash.
import { setTimeout } from "node:timers/promises";
import { equalBytes, fromHex, type Genesis, genesisHash, toHex } from "@quorate/core";
import { Bootstrap, type BootstrapState } from "@quorate/engine";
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
import { type Answer, type InitialMembers, requestSchema } from "./initial-members.ts";
import { configProblem } from "./problem.ts";
import type { Volume, VolumeState } from "./volume.ts";

export interface EntryOptions extends Pick<LoadedConfig, "config" | "env"> {
  readonly join: JoinConfig;
  readonly volume: Volume;
  readonly initialMembers: InitialMembers;
  readonly waits: WaitLog;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/**
 * The base pause between two attempts to ask the other initial members for their bootstrap state. `ROUND_MS_PER_INITIAL_MEMBER`
 * is added for each initial member, because all of them ask each other, and a member answers only 100 such requests a second.
 */
const ROUND_MS = 250;
const ROUND_MS_PER_INITIAL_MEMBER = 25;
const ASK_AGAIN_MS = 1_000;
const READS_BACKUP = { what: "the replica is reading the backup of join.restore", todo: "wait" };

/**
 * Forms a new cluster with the other initial members and resolves to `bootstrapped`, or joins their existing cluster and resolves
 * to `admitted`. Rejects if the signal is aborted.
 */
export async function enterCluster(options: EntryOptions, state: VolumeState): Promise<"bootstrapped" | "admitted"> {
  const { privateKey, secret } = options.initialMembers.options;
  const entry = new Entry(options, state);
  const answer = async (request: unknown) => entry.answer(request);
  const close = await listenWithSecret(options.config.peers.listen, privateKey, { secret, answer });
  try {
    return await entry.run();
  } finally {
    await close();
  }
}

const bootstrapStateOf = (state: VolumeState): BootstrapState =>
  state.phase === "new"
    ? state
    : { phase: state.phase === "proposed" ? "proposed" : "formed", cluster: state.genesis.clusterId };

class Entry {
  readonly #options: EntryOptions;
  readonly #bootstrap: Bootstrap;
  #state: VolumeState;

  constructor(options: EntryOptions, state: VolumeState) {
    const { config, initialMembers, join } = options;
    this.#options = options;
    this.#state = state;
    const key = toHex(publicKeyOf(initialMembers.options.privateKey));
    this.#bootstrap = new Bootstrap(
      {
        name: config.member,
        key,
        initialMembers: [...join.members.keys()],
        restores: join.restore !== undefined,
        pinned: join.cluster,
      },
      bootstrapStateOf(state),
    );
  }

  answer(json: unknown): Answer | undefined {
    const request = requestSchema.safeParse(json).data;
    const report = request?.kind === "report" ? this.#bootstrap.answer(request.report) : undefined;
    if (request?.kind !== "report" || report === undefined) return undefined;
    const state = this.#state;
    return {
      report,
      genesis: state.phase !== "new" && request.report.phase === "new" ? printGenesis(state.genesis) : undefined,
    };
  }

  async run(): Promise<"bootstrapped" | "admitted"> {
    const { initialMembers, logger, volume } = this.#options;
    while (this.#state.phase !== "formed") await this.#round();
    const { genesis } = this.#state;
    const key = publicKeyOf(initialMembers.options.privateKey);
    const isInitialMember = genesis.members.some(({ publicKey }) => equalBytes(publicKey, key));
    await (isInitialMember ? this.#beginHistory(genesis) : this.#getAdmitted(genesis));
    await volume.complete(genesis);
    logger.info(
      { cluster: genesis.clusterId },
      isInitialMember ? "formed a new cluster" : "admitted as a joining member",
    );
    return isInitialMember ? "bootstrapped" : "admitted";
  }

  async #round(): Promise<void> {
    const { initialMembers, join, volume, waits } = this.#options;
    const bootstrap = this.#bootstrap;
    const answers = await initialMembers.reports(bootstrap.beginRound(), bootstrap.report);
    this.#options.signal.throwIfAborted();
    const step = bootstrap.endRound(answers.map(({ report }) => report));
    if (step.kind === "wait") {
      waits.report(explainWait(step, initialMembers, join.cluster), initialMembers);
      return await this.#pause(ROUND_MS + ROUND_MS_PER_INITIAL_MEMBER * join.members.size);
    }
    let next = this.#state;
    if (step.kind === "propose" && join.restore !== undefined) waits.current = READS_BACKUP;
    if (step.kind === "propose") next = { phase: "proposed", genesis: await firstGenesis(this.#options, step.members) };
    else if (step.kind === "adopt") {
      const { genesis = "" } = answers.find(({ report }) => report === step.from)!;
      next = { phase: step.from.phase, genesis: readGenesis(genesis, step.from.name) };
    } else if (next.phase !== "new") next = { ...next, phase: "formed" };
    this.#state = await volume.write(next);
    bootstrap.stored(bootstrapStateOf(next));
  }

  async #beginHistory(genesis: Genesis): Promise<void> {
    const { initialState: hash } = genesis;
    if (hash !== undefined) this.#options.waits.current = READS_BACKUP;
    if (hash !== undefined && (await copyFirstBackup(this.#options, hash))?.hash !== hash)
      throw configProblem("join.restore", "the cluster starts with a backup; give all initial members the same file");
    await this.#options.volume.beginHistory(genesis);
  }

  async #getAdmitted(genesis: Genesis): Promise<void> {
    const { initialMembers, waits } = this.#options;
    for (;;) {
      for (const name of this.#bootstrap.beginRound())
        if (await this.#askForAdmission(name, genesis).catch((error: unknown) => initialMembers.failed(name, error)))
          return;
      waits.report(explainAdmission(initialMembers, genesis.clusterId), initialMembers);
      await this.#pause(ASK_AGAIN_MS);
    }
  }

  /**
   * Asks one member to admit this replica to the cluster, and returns whether it did. The replica makes a join token itself, asks
   * the member to create an invitation for that token, and then joins as `quorate join` does.
   */
  async #askForAdmission(member: string, genesis: Genesis): Promise<boolean> {
    const { config, initialMembers, join } = this.#options;
    const { addresses, privateKey, signal } = initialMembers.options;
    const { key, name } = this.#bootstrap.report;
    const seed = newSeed();
    const request = { kind: "invite", cluster: genesis.clusterId, name, key, tokenKey: tokenKeyOf(seed) } as const;
    const invited = await initialMembers.ask(member, request);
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
