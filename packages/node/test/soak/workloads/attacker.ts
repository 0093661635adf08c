// The client of the hostile tenant: `attacker.ts SEED PORT TOKEN`. For each message, it sends one input and answers with the outcome.
// It has its own process, because making a large input would stop the other clients for seconds.
import { RespClient } from "@quorate/test-kit";
import { worstInputs } from "../../kernel/hostile-tenant.ts";
import type { Failure } from "../failure.ts";

export interface AttackOutcome {
  readonly failure?: Pick<Failure, "type" | "code" | "message">;
}

const [seed, port, token = ""] = process.argv.slice(2);
const inputs = worstInputs(Number(seed));

/**
 * Sends the next worst-case commands as the hostile tenant, and returns the outcome. Any reply counts as success, even an error.
 * The server is also allowed to close the connection if a command is too large.
 */
async function attack(): Promise<AttackOutcome> {
  const lines = inputs.next().value;
  let close = (): void => {};
  try {
    const eve = await RespClient.connect(Number(port), undefined, (destroy) => (close = destroy));
    const reply = await eve.run("AUTH", token);
    if (reply !== "OK") return { failure: { type: "fail", code: "NOAUTH", message: reply } };
    for (const words of lines) eve.send(words);
    for (const _ of lines) await eve.wire();
    return {};
  } catch (error) {
    if (!/closed the connection|ECONN/.test(String(error))) throw error;
    return { failure: { type: "info", code: "CONNECTION", message: String(error) } };
  } finally {
    close();
  }
}

process.on("message", () => void attack().then((outcome) => process.send!(outcome)));
process.send!({});
