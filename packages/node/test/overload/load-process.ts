// Sends one load, reports its phases to the parent process, and keeps its connections until it is killed. In the process of the
// test, the load would delay the well-behaved clients.
import { LOADS } from "./loads.ts";
import { Dialer } from "./wire.ts";

const [name = "", ports = ""] = process.argv.slice(2);
process.on("disconnect", () => process.exit());
const load = LOADS[name]!();
// Checks of passwords take turns by host, so the load comes from another address than the well-behaved clients.
const dial = new Dialer(JSON.parse(ports), "127.0.0.2");
if (load.hasFullHandshakes !== true) await dial.resumeSessions();
const send = await load.open(dial);
process.send!("sending");
process.send!(
  await send().then(
    () => "served",
    () => "refused",
  ),
);
