// Uniswap on four replicas. By default, it runs traders and checks the results. With `--serve`, it serves a web page instead.
import { parseArgs } from "node:util";
import { runExample } from "../shared/processes.ts";
import { serve } from "./serve.ts";
import { trade } from "./trade.ts";

await runExample(() => {
  const { values } = parseArgs({ options: { serve: { type: "boolean" }, port: { type: "string", default: "8545" } } });
  return values.serve ? serve(Number(values.port)) : trade();
});
