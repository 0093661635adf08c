// `@quorate/client` uses the shared keys as a key user. It chooses the replicas, and compares their answers in Byzantine mode.
import type { Soak, Workload } from "../soak.ts";
import { connectAs } from "../users.ts";
import { asCommands, useKeys } from "./shared-keys.ts";

export function http(soak: Soak): Workload {
  const client = connectAs("app", soak.replicas.urls);
  const send = asCommands((words) => client.command(...words));
  const open = () => Promise.resolve({ send, close() {}, place: "any replica" });
  return useKeys(soak, { name: "HTTP", kinds: ["register", "list"], open });
}
