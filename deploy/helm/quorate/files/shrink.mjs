// Removes the members whose pods the release is about to stop, one at a time. Members with other names stay.
//
// If no replica is ready, it changes nothing and succeeds: the upgrade may be the repair, or may end a pause.
import { setTimeout } from "node:timers/promises";

const { NAME, REPLICAS, TOKEN, URL } = process.env;
const FIRST_ANSWER_MS = 10_000;
const STEP_MS = 60_000;

const ordinalOf = ({ name }) => (name.startsWith(`${NAME}-`) ? Number(name.slice(NAME.length + 1)) : Number.NaN);
const leaves = (replica) => ordinalOf(replica) >= Number(REPLICAS);
const isUp = ({ state }) => state === "up";
const namesOf = (replicas) => replicas.map(({ name }) => name).join(", ");

function fail(message) {
  console.error(message);
  process.exit(1);
}

async function request(method, path, body) {
  const response = await fetch(URL + path, {
    method,
    // Each request gets a new connection, because the replica at the other end may be the one that leaves.
    headers: { authorization: `Bearer ${TOKEN}`, "content-type": "application/json", connection: "close" },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(15_000),
  });
  const answer = await response.json();
  if (response.status === 401 || response.status === 403)
    fail(`the cluster refuses admin-token (${answer.detail}); put a token of an administrator into the Secret`);
  if (!response.ok) throw Object.assign(new Error(answer.detail), { code: answer.code });
  return answer;
}

/**
 * Removes from the cluster one member or joining member whose pod the Helm upgrade is about to stop. Resolves with true if it has
 * removed one, and with false if no such replica is left. Throws if the attempt must be repeated.
 */
async function removeOne({ joining, members }) {
  const learner = joining.find(leaves);
  if (learner !== undefined) {
    await request("DELETE", `/v1/members/joining/${learner.name}`);
    console.log(`cancelled ${learner.name}`);
    return true;
  }
  // Members that are down go first, so that those that are up remain a quorum after each step.
  const [next] = members.filter(leaves).sort((a, b) => isUp(a) - isUp(b) || ordinalOf(b) - ordinalOf(a));
  if (next === undefined) return false;
  const down = members.filter((member) => !leaves(member) && !isUp(member));
  if (down.length > 0)
    throw new Error(`the cluster shrinks only while all remaining members are up; start ${namesOf(down)}`);
  await request("POST", "/v1/members", { kind: "remove", name: next.name, force: true });
  console.log(`removed ${next.name}`);
  return true;
}

let hasAnswered = false;
for (let end = performance.now() + FIRST_ANSWER_MS; ; await setTimeout(1_000)) {
  try {
    const report = await request("GET", "/v1/members");
    if (!hasAnswered) end = performance.now() + STEP_MS;
    hasAnswered = true;
    if (!(await removeOne(report))) break;
    end = performance.now() + STEP_MS;
  } catch (error) {
    // The replicas hash their state before a removal, which takes longer for a larger state, so extend the deadline.
    if (error.code === "PREPARING") end = performance.now() + STEP_MS;
    if (performance.now() < end) continue;
    const why = error.cause?.code ?? error.message;
    if (hasAnswered) fail(`cannot remove a member: ${why}`);
    console.log(`no replica is ready (${why}), so the members stay as they are`);
    break;
  }
}
