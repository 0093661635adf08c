// The search service. It has no server: clients of Redis and of HTTP run its commands.
import type { Service } from "@quorate/server";
import { searchModule } from "./module/index.ts";

export const searchService: Service<"search"> = { name: "search", module: searchModule };
