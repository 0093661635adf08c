// Small changes of the sources, each of which breaks one rule of docs/safety.md. `run.ts` checks that the named test fails with each.
// If a change of the sources makes one inapplicable, write it anew so that it breaks the same rule.

export interface Mutation {
  /** The number of the rule. A rule of the state machine has none. */
  readonly rule?: number;
  readonly name: string;
  readonly file: string;
  /** A text that the file has exactly once, and its replacement. */
  readonly from: string;
  readonly to: string;
  /** A file of `npm test` that must fail. */
  readonly test: string;
}

export function mutate(source: string, { file, from, name, to }: Mutation): string {
  const parts = source.split(from);
  if (parts.length !== 2) throw new Error(`${file} has the text of the mutation ${name} ${parts.length - 1} times, and not once`);
  return parts.join(to);
}

const ENGINE = "packages/engine/src";
const SAFETY = "packages/engine/test/safety";

export const MUTATIONS: readonly Mutation[] = [
  {
rule: 1, name: "second-block-replaces-first", file: `${ENGINE}/dag/block-manager.ts`, from: "return this.#dag.get(round, author) === undefined;", to: "return true;", test: `${SAFETY}/graph.test.ts` },
  {
rule: 2, name: "too-few-parents", file: `${ENGINE}/dag/rules.ts`, from: "stake >= thresholds.quorum", to: "stake >= thresholds.quorum - 1", test: `${SAFETY}/graph.test.ts` },
  {
rule: 3, name: "weak-parent-not-awaited", file: `${ENGINE}/dag/block-manager.ts`, from: "block.forEachWeakParent(this.#dag.members, reach);", to: "", test: `${SAFETY}/graph.test.ts` },
  {
rule: 3, name: "own-block-without-parents", file: `${ENGINE}/dag/block-manager.ts`, from: "if (lacking >= 0) {", to: "if (lacking >= 0 && !this.mustKeep(block)) {", test: `${SAFETY}/graph.test.ts` },
  {
rule: 3, name: "lost-own-parent-not-awaited", file: `${ENGINE}/dag/block-manager.ts`, from: "if (before?.[member] === undefined) reach(round - 1, member);\n      else parents.push(before[member]!);", to: "if (before?.[member] !== undefined) parents.push(before[member]!);\n      else if (member !== this.#self) reach(round - 1, member);", test: `${SAFETY}/graph.test.ts` },
  {
rule: 4, name: "recovered-directly-above", file: `${ENGINE}/dag/rules.ts`, from: "block.round >= last + 2", to: "true", test: `${SAFETY}/signing.test.ts` },
  {
rule: 4, name: "chain-passes-over-a-block", file: `${ENGINE}/dag/rules.ts`, from: "block.previous >= last)", to: "true)", test: `${SAFETY}/signing.test.ts` },
  {
rule: 5, name: "votes-not-repeated", file: `${ENGINE}/dag/rules.ts`, from: "(word & ~strongParents[at]!) === 0", to: "true", test: `${SAFETY}/graph.test.ts` },
  {
rule: 5, name: "votes-forgotten-after-snapshot", file: `${ENGINE}/core.ts`, from: "round === 0 || !this.#canRepeatVotes(round)", to: "round === 0", test: `${SAFETY}/graph.test.ts` },
  {
rule: 5, name: "votes-repeated-in-one-word", file: `${ENGINE}/dag/rules.ts`, from: "before.sameRoundVotes.every((word, at)", to: "before.sameRoundVotes.some((word, at)", test: `${SAFETY}/signing.test.ts` },
  {
rule: 5, name: "votes-of-recovered-block", file: `${ENGINE}/dag/block-manager.ts`, from: "return before === undefined || repeatsVotes(before, block);", to: "return before === undefined || before.recovered || repeatsVotes(before, block);", test: `${SAFETY}/signing.test.ts` },
  {
rule: 6, name: "commit-with-fewer-votes", file: `${ENGINE}/order/decider.ts`, from: "block.voteStake >= this.#committee.thresholds.quorum", to: "block.voteStake >= this.#committee.thresholds.quorum - 1", test: "packages/engine/test/oracle.test.ts" },
  {
rule: 6, name: "skip-with-fewer-blames", file: `${ENGINE}/order/decider.ts`, from: "blames >= this.#committee.thresholds.skip", to: "blames >= this.#committee.thresholds.skip - 1", test: "packages/engine/test/oracle.test.ts" },
  {
rule: 6, name: "recovered-block-skips-slots", file: `${ENGINE}/order/decider.ts`, from: " && !next.recovered", to: "", test: "packages/engine/test/oracle.test.ts" },
  {
rule: 6, name: "vote-with-stake-of-author", file: `${ENGINE}/dag/dag.ts`, from: "block.voteStake += this.#stakes[voter]!;", to: "block.voteStake += this.#stakes[block.author]!;", test: "packages/engine/test/oracle.test.ts" },
  {
rule: 7, name: "link-counts-outside-the-history", file: `${ENGINE}/order/decider.ts`, from: "this.#dag.at(round + 1)!, author, true)", to: "this.#dag.at(round + 1)!, author, false)", test: "packages/engine/test/oracle.test.ts" },
  {
rule: 7, name: "undecided-anchor-passed", file: `${ENGINE}/order/decider.ts`, from: "if (decision !== SKIP) return", to: "if (decision === COMMIT) return", test: "packages/engine/test/oracle.test.ts" },
  {
rule: 8, name: "empty-slot-always-passed", file: `${ENGINE}/order/committer.ts`, from: "if (block.round < round) return false;", to: "void block;", test: "packages/engine/test/oracle.test.ts" },
  {
rule: 9, name: "blocks-in-order-of-search", file: `${ENGINE}/order/committer.ts`, from: "a.round - b.round || ((a.author + anchor.round) % members) - ((b.author + anchor.round) % members)", to: "a.round - b.round", test: "packages/engine/test/oracle.test.ts" },
  {
rule: 9, name: "restore-with-one-anchor", file: `${ENGINE}/order/committer.ts`, from: "if (anchors.length < covering.length) return false;", to: "if (anchors.length === 0 && covering.length > 0) return false;", test: "packages/engine/test/oracle.test.ts" },
  {
rule: 10, name: "decisions-kept-for-new-owners", file: `${ENGINE}/order/committer.ts`, from: "this.#decider.reset(round);", to: "", test: "packages/engine/test/slots.test.ts" },
  {
rule: 11, name: "proposal-in-another-name", file: `${ENGINE}/byzantine/certifier.ts`, from: "if (block.author !== from) {", to: "if (false) {", test: `${SAFETY}/signing.test.ts` },
  {
rule: 12, name: "parents-not-awaited", file: `${ENGINE}/byzantine/signer.ts`, from: "lacking.length === 0 && this.#keepsRules", to: "this.#keepsRules", test: `${SAFETY}/signing.test.ts` },
  {
rule: 12, name: "false-previous-digest", file: `${ENGINE}/byzantine/signer.ts`, from: "this.isChained(block) && ", to: "", test: `${SAFETY}/signing.test.ts` },
  {
rule: 12, name: "votes-of-round-1-not-checked", file: `${ENGINE}/byzantine/signer.ts`, from: "if (member !== block.author && hasMember(block.sameRoundVotes, member)) check(block.round, member);", to: "if (member !== block.author && block.round > 1 && hasMember(block.sameRoundVotes, member)) check(block.round, member);", test: `${SAFETY}/signing.test.ts` },
  {
rule: 13, name: "certificate-with-fewer-signatures", file: `${ENGINE}/byzantine/certifier.ts`, from: "return stake >= thresholds.quorum;", to: "return stake >= thresholds.quorum - 1;", test: `${SAFETY}/signing.test.ts` },
  {
rule: 13, name: "certificate-not-verified", file: `${ENGINE}/byzantine/certifier.ts`, from: " || !this.#signatures.isValid(member, signed)) return false", to: ") return false", test: `${SAFETY}/signing.test.ts` },
  {
rule: 13, name: "signature-moved-to-other-block", file: `${ENGINE}/byzantine/signatures.ts`, from: "(kept) => equalBytes(kept.signature, signature) && equalBytes(kept.digests, digests),", to: "(kept) => equalBytes(kept.signature, signature) && kept.digests.length === digests.length,", test: `${SAFETY}/signing.test.ts` },
  {
rule: 13, name: "forged-successor-proves", file: `${ENGINE}/byzantine/certifier.ts`, from: "if (!(accepted !== undefined ? equalBytes(accepted.digest, block.digest) : this.#isCertified(block))) {", to: "if (accepted === undefined && !this.#isCertified(block)) {", test: `${SAFETY}/signing.test.ts` },
  {
rule: 14, name: "small-write-without-sync", file: "packages/replica/src/disk/log/block-log.ts", from: "for (const { file } of this.#dirty) file.syncNow();", to: "", test: "packages/replica/test/disk/log/power-loss.test.ts" },
  {
rule: 14, name: "scanned-records-without-sync", file: "packages/replica/src/disk/log/block-log.ts", from: "torn.segment)])) {\n      await segment.file.sync();", to: "torn.segment)])) {\n      void segment;", test: "packages/replica/test/disk/log/power-loss.test.ts" },
  {
rule: 14, name: "sync-now-during-a-sync", file: "packages/replica/src/disk/log/block-log.ts", from: "    if (this.#current !== undefined || this.#next !== undefined) return false;\n    if (this.#pending.length === 0) return true;", to: "    if (this.#pending.length === 0) return true;\n    if (this.#current !== undefined || this.#next !== undefined) return false;", test: "packages/replica/test/disk/log/power-loss.test.ts" },
  {
rule: 14, name: "second-sync-ends-at-once", file: "packages/replica/src/disk/log/block-log.ts", from: "return this.#current?.promise ?? Promise.resolve(this.#durable);", to: "return Promise.resolve(this.#appended);", test: "packages/replica/test/disk/log/power-loss.test.ts" },
  {
rule: 15, name: "block-made-during-a-sync", file: `${ENGINE}/runtime.ts`, from: "core.durable(upTo);", to: "core.durable(core.own.round);", test: `${SAFETY}/durability.test.ts` },
  {
rule: 15, name: "unsynced-block-from-the-log", file: `${ENGINE}/sync/answers.ts`, from: "(author !== self || round <= own.durableRound) && ", to: "", test: `${SAFETY}/durability.test.ts` },
  {
rule: 16, name: "signature-before-its-sync", file: `${ENGINE}/runtime.ts`, from: "const sendSignatures = this.#signer?.release();", to: "const sendSignatures = this.#signer?.release()?.();", test: `${SAFETY}/signing.test.ts` },
  {
rule: 16, name: "restart-forgets-signatures", file: `${ENGINE}/runtime.ts`, from: "this.#signer?.found(bytes, position);", to: "continue;", test: `${SAFETY}/signing.test.ts` },
  {
rule: 17, name: "deletion-before-the-state", file: `${ENGINE}/order/checkpoints.ts`, from: "kept.index <= index", to: "true", test: `${SAFETY}/durability.test.ts` },
  {
rule: 17, name: "deletion-before-the-checkpoint", file: `${ENGINE}/order/checkpoints.ts`, from: "this.#blockLog.isDurable(kept.position)", to: "true", test: `${SAFETY}/durability.test.ts` },
  {
rule: 17, name: "signatures-deleted", file: `${ENGINE}/runtime.ts`, from: "this.#signer?.keep(horizon);", to: "", test: `${SAFETY}/durability.test.ts` },
  {
rule: 17, name: "recovery-deleted", file: `${ENGINE}/runtime.ts`, from: "this.#recovery.keep(horizon);", to: "", test: `${SAFETY}/durability.test.ts` },
  {
rule: 17, name: "segment-with-last-round", file: "packages/replica/src/disk/log/segment.ts", from: "this.highestRound = Math.max(this.highestRound, round);", to: "this.highestRound = round;", test: "packages/replica/test/disk/log/block-log.test.ts" },
  {
rule: 17, name: "signature-at-horizon-deleted", file: `${ENGINE}/byzantine/signer.ts`, from: "signed.round > 0 && signed.round <= upTo", to: "signed.round > 0 && signed.round < upTo", test: `${SAFETY}/durability.test.ts` },
  {
rule: 17, name: "durable-if-appended-during-sync", file: `${ENGINE}/synced-block-log.ts`, from: "this.#durable = upTo;", to: "this.#durable = Math.max(upTo, this.#appended);", test: `${SAFETY}/durability.test.ts` },
  {
rule: 18, name: "lost-disk-not-noticed", file: `${ENGINE}/supervisor.ts`, from: "return records.length === 0 && self.directory !== this.#options.directory;", to: "return false;", test: "packages/sim/test/named.test.ts" },
  {
rule: 18, name: "restart-ends-a-recovery", file: `${ENGINE}/runtime.ts`, from: "this.#recovery.resume();", to: "", test: `${SAFETY}/recovery.test.ts` },
  {
rule: 18, name: "barrier-answered-during-recovery", file: `${ENGINE}/runtime.ts`, from: "if (this.#recovery.isActive) return;\n    this.#send(to, { kind: FRONTIER", to: "this.#send(to, { kind: FRONTIER", test: `${SAFETY}/recovery.test.ts` },
  {
rule: 18, name: "recovery-ends-without-block", file: `${ENGINE}/sync/recovery.ts`, from: "this.#core.own.chain.kind === \"intact\") this.#becomeWriting();", to: "this.#core.own.chain.kind !== \"unknown\") this.#becomeWriting();", test: `${SAFETY}/recovery.test.ts` },
  {
rule: 19, name: "one-round-too-early", file: `${ENGINE}/sync/recovery.ts`, from: "(isByzantine ? 3 : 2)", to: "(isByzantine ? 3 : 1)", test: `${SAFETY}/recovery.test.ts` },
  {
rule: 19, name: "recovery-with-fewer-answers", file: `${ENGINE}/sync/recovery.ts`, from: "stake >= committee.thresholds.readQuorum", to: "stake >= committee.thresholds.readQuorum - 1", test: `${SAFETY}/recovery.test.ts` },
  {
rule: 19, name: "lost-signatures-ignored", file: `${ENGINE}/sync/recovery.ts`, from: "this.#known(lastUsedRound(highest));", to: "this.#known(highest);", test: `${SAFETY}/recovery.test.ts` },
  {
rule: 20, name: "barrier-answered-with-certified-block", file: `${ENGINE}/runtime.ts`, from: "id, round: this.#core.own.durableRound", to: "id, round: this.#core.dag.headRound(this.#core.self)", test: `${SAFETY}/reads.test.ts` },
  {
rule: 20, name: "own-proposal-not-awaited", file: `${ENGINE}/order/reads.ts`, from: "barrier.rounds[self] = own.durableRound;", to: "barrier.rounds[self] = own.proposed === undefined ? own.durableRound : this.#core.dag.headRound(self);", test: `${SAFETY}/reads.test.ts` },
  {
rule: 21, name: "read-ignores-votes-within-a-round", file: `${ENGINE}/order/reads.ts`, from: "[block, ...this.#votedFor(block)]", to: "[block]", test: `${SAFETY}/reads.test.ts` },
  {
rule: 21, name: "read-with-fewer-answers", file: `${ENGINE}/order/reads.ts`, from: "if (stake >= committee.thresholds.readQuorum)", to: "if (stake >= committee.thresholds.readQuorum - 1)", test: `${SAFETY}/reads.test.ts` },
  {
rule: 21, name: "search-stops-at-first-block", file: `${ENGINE}/order/reads.ts`, from: "dag.search(blocks, Math.min(...committer.unordered.map(({ round }) => round)));", to: "dag.search(blocks, committer.unordered[0]!.round);", test: `${SAFETY}/reads.test.ts` },
  {
rule: 22, name: "commands-resubmitted-early", file: `${ENGINE}/propose/own-blocks.ts`, from: "unordered.at(-1)!.round > horizon) return;", to: "unordered.at(-1)!.round > horizon + 1) return;", test: `${SAFETY}/commands.test.ts` },
  {
rule: 22, name: "commands-kept-after-snapshot", file: `${ENGINE}/epochs/follower.ts`, from: "    this.#ports.handover.abandon();\n", to: "", test: `${SAFETY}/commands.test.ts` },
  {
rule: 22, name: "removed-member-fails-commands", file: `${ENGINE}/supervisor.ts`, from: "this.#becomeRemoved(hasFirstState);", to: "this.#becomeRemoved(!follower.isDiscarded);", test: "packages/sim/test/named.test.ts" },
  {
rule: 23, name: "sealed-state-answers-reads", file: `${ENGINE}/runtime.ts`, from: "return this.#ports.machine.isSealed !== true;", to: "return true;", test: `${SAFETY}/reads.test.ts` },
  {
rule: 24, name: "epoch-ends-with-fewer-signatures", file: "packages/core/src/committee/certificates.ts", from: "isSigned(epoch, quorum,", to: "isSigned(epoch, quorum - 1,", test: `${SAFETY}/proofs.test.ts` },
  {
rule: 24, name: "end-signed-before-the-flush", file: `${ENGINE}/supervisor.ts`, from: "epochs.ownSignature === undefined && this.#durable.includes(index)", to: "epochs.ownSignature === undefined && (this.#durable.includes(index) || true)", test: "packages/sim/test/named.test.ts" },
  {
rule: 25, name: "epoch-starts-before-the-flush", file: `${ENGINE}/supervisor.ts`, from: "return this.#durable.includes(this.epoch.start) &&", to: "return (this.#durable.includes(this.epoch.start) || true) &&", test: "packages/sim/test/named.test.ts" },
  {
rule: 25, name: "frames-of-another-epoch", file: `${ENGINE}/supervisor.ts`, from: "return link.runs(this.epoch.epoch, channel);", to: "return true;", test: "packages/sim/test/named.test.ts" },
  {
rule: 26, name: "retires-before-a-quorum", file: `${ENGINE}/supervisor.ts`, from: "stakeOf(epoch, [...this.#started]) >= committee.thresholds.quorum", to: "stakeOf(epoch, [...this.#started]) >= 0 * committee.thresholds.quorum", test: "packages/sim/test/named.test.ts" },
  {
rule: 27, name: "commits-with-too-few-signers", file: `${ENGINE}/epochs/attestations.ts`, from: "epoch.fault.byzantine + 1", to: "Math.max(1, epoch.fault.byzantine)", test: `${SAFETY}/proofs.test.ts` },
  {
rule: 27, name: "snapshot-with-too-few-signers", file: `${ENGINE}/transfer/target-search.ts`, from: "return stakeOf(epoch, members) > epoch.fault.byzantine;", to: "return members.length > 0;", test: `${SAFETY}/proofs.test.ts` },
  {
rule: 27, name: "chunk-not-checked", file: `${ENGINE}/transfer/state-copy.ts`, from: "if (!this.isChunk(chunk, own)) return false;", to: "", test: "packages/sim/test/named.test.ts" },
  {
rule: 27, name: "later-claims-not-proven", file: `${ENGINE}/epochs/follower.ts`, from: "!all.every((each) => this.isProven(each))", to: "!this.isProven(offer)", test: "packages/engine/test/follower.test.ts" },
  {
rule: 27, name: "different-pages-prove", file: `${ENGINE}/transfer/state-copy.ts`, from: "if (!this.options.proves(sendersOf(page.answers, hash))) return true;", to: "if (!this.options.proves([...page.answers.keys()])) return true;", test: "packages/sim/test/named.test.ts" },
  {
rule: 28, name: "old-proof-counts", file: `${ENGINE}/epochs/state-proof.ts`, from: "return this.#round >= firstRoundOf(this.#epochs.distrusting);", to: "return true;", test: "packages/sim/test/named.test.ts" },
  {
rule: 28, name: "proof-of-epoch-before", file: `${ENGINE}/supervisor.ts`, from: "const isAttested = (follower.restoredIn ?? -1) >= epoch;", to: "const isAttested = (follower.restoredIn ?? -2) >= epoch - 1;", test: "packages/sim/test/named.test.ts" },
  {
rule: 28, name: "unproven-state-attested", file: `${ENGINE}/supervisor.ts`, from: "return statement && self && this.#maySign ?", to: "return statement && self && this.#maySupply ?", test: "packages/sim/test/named.test.ts" },
  {
rule: 28, name: "target-counts-as-proof", file: `${ENGINE}/epochs/state-proof.ts`, from: "else if (bytes[0] !== TARGET_RECORD) this.#round", to: "else this.#round", test: `${SAFETY}/proofs.test.ts` },
  {
name: "failed-nested-command-kept", file: "packages/machine/src/run/runner.ts", from: "      if (before !== undefined) this.savepoints.rollback(before);\n      if (error instanceof OverBudget) throw error;\n      budget.step(FAILURE_STEPS);", to: "      if (error instanceof OverBudget) throw error;\n      budget.step(FAILURE_STEPS);", test: "packages/machine/test/nested-commands.test.ts" },
];
