// Runs one case of products.ts at the default limits, and prints the reply of its last command.
import { SearchDriver } from "./driver.ts";
import { PRODUCTS } from "./products.ts";

const driver = new SearchDriver();
const replies = PRODUCTS[process.argv[2]!]!().map((words) => driver.commit([words])[0]!);
for (const reply of replies) console.log(reply.kind === "error" ? reply.text : "OK");
