// ETH.PERMIT: admits or blocks an account. It needs a vote of the operators in each mode.
import { OPERATORS_PANEL } from "@quorate/core";
import { type Arguments, OK, type Reply, syntaxError, word } from "@quorate/machine";
import { errors } from "./errors.ts";
import { type Ledger, permitKey } from "./ledger.ts";
import { addressParameter } from "./parameters.ts";
import { DEPLOYERS, SENDERS } from "./stake/rules.ts";

export function permit(ledger: Ledger, [address, right, answer]: Arguments): Reply {
  const account = addressParameter(address, "address");
  if (!["send", "deploy"].includes(word(right)) || !["yes", "no"].includes(word(answer))) throw syntaxError();
  if (ledger.definition.settings.stake !== undefined) throw errors.listsOfStake();
  if (!ledger.context.access.isApprovedBy(OPERATORS_PANEL)) throw errors.permitNeedsVote(OPERATORS_PANEL);
  ledger.set(permitKey(word(right) === "send" ? SENDERS : DEPLOYERS, account), word(answer));
  return OK;
}
