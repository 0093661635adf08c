// The module of the ledger. One commit with transactions is one block. Only signed transactions and the selection by stake
// change accounts: no command of another module, and no member, can.
import { type RecoverKey, recoverKey } from "@quorate/evm";
import {
  type Arguments,
  bulk,
  type CommandContext,
  type Module,
  type Reply,
  syntaxError,
  word,
} from "@quorate/machine";
import { Accounts } from "./accounts.ts";
import { readHead } from "./blocks.ts";
import { MODULE, moduleWith, type Verb } from "./commands.ts";
import { dropFollows, follow, hasFollows, listFollows, unfollow } from "./follows.ts";
import { initialRecords } from "./genesis.ts";
import { blockAfter } from "./header.ts";
import { importChunk } from "./import.ts";
import { type Definition, Ledger } from "./ledger.ts";
import { addressParameter } from "./parameters.ts";
import { PARKED, payersOfParked, READY, runParked, unpark, withdraw } from "./parking.ts";
import { permit } from "./permit.ts";
import { query } from "./queries.ts";
import { EMPTY_BLOCK, openEmptyBlock, seal } from "./seal.ts";
import { decode, send } from "./send.ts";
import type { LedgerSettings } from "./settings.ts";
import { Simulation } from "./simulate.ts";
import { note } from "./stake/changes.ts";
import { attest } from "./stake/handover.ts";
import { begin, endCommit, STAKE_DEADLINE } from "./stake/hooks.ts";
import { withStake } from "./stake/queries.ts";
import { ready } from "./stake/roll-call.ts";
import { type StakeRule, stakesOf } from "./stake/selection.ts";

export type { LedgerSettings };

/**
 * The implementations of the ledger's commands. The reads ETH.CALL and ETH.BALANCE see the effects of the transactions that have
 * run before them in the same commit.
 */
const COMMANDS: Readonly<Record<Verb, (ledger: Ledger, args: Arguments) => Reply>> = {
  send,
  decode,
  call(ledger, [to, data, ...options]) {
    if (options.length > 0 && (options.length !== 2 || word(options[0]) !== "from")) throw syntaxError();
    ledger.charge(0, 2 * data!.length);
    const block = blockAfter(readHead(ledger), ledger.context.now, ledger.definition.settings);
    return bulk(new Simulation(ledger, { state: new Accounts(ledger), block }, { to, data, from: options[1] }).call());
  },
  balance: (ledger, [address]) =>
    bulk(String(new Accounts(ledger).account(addressParameter(address, "address"))?.balance ?? 0)),
  query,
  import: importChunk,
  permit,
  follow,
  unfollow,
  follows: listFollows,
  ready: (ledger, args) => ready(withStake(ledger), args),
  attest: (ledger, args) => attest(withStake(ledger), args),
};

/**
 * Creates the module of the ledger. `rule` computes the stakes of the members from the weights of the candidates. It is a
 * parameter so that a canary can replace it with a faulty rule.
 */
export function createLedgerModule(
  settings: LedgerSettings,
  recover: RecoverKey = recoverKey,
  rule: StakeRule = stakesOf,
): Module {
  const initial = initialRecords(settings);
  const definition: Definition = {
    settings,
    senders: settings.senders && new Set(settings.senders),
    deployers: settings.deployers && new Set(settings.deployers),
    initial,
    initialKeys: [...initial.keys()].sort(),
    recover,
    stakesOf: rule,
  };
  const open = (context: CommandContext): Ledger => new Ledger(context, context.records(MODULE), definition);
  const { stake } = settings;
  return {
    ...moduleWith((verb, context, args) => COMMANDS[verb](open(context), args)),
    deadlines: [
      { name: EMPTY_BLOCK, run: (context) => void openEmptyBlock(open(context)) },
      { name: STAKE_DEADLINE, run: (context) => void note(open(context)) },
      {
        name: READY,
        runsCommands: true,
        payersOf: (context, deadline) => payersOfParked(open(context), deadline),
        run: (context, deadline) => runParked(open(context), deadline),
      },
      {
        name: PARKED,
        run: (context, { id }) => unpark(open(context), id),
        discard: (context, { id }) => withdraw(open(context), id),
      },
    ],
    belongingsOf: (context, user) => (hasFollows(open(context), user) ? "follows of the ledger" : undefined),
    release: (context, user) => dropFollows(open(context), user),
    endCommit: (context) => (stake === undefined ? seal : endCommit)(open(context)),
    ...(stake && { selectsMembers: true, begin: (context) => begin(open(context), stake) }),
  };
}
