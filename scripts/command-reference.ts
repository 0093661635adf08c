// Writes docs/commands.md from the machine's table of commands.
import { writeFileSync } from "node:fs";
import { commandReference, kernelModule } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";

const page = new URL("../docs/commands.md", import.meta.url);
writeFileSync(page, commandReference([redisModule, kernelModule].flatMap(({ families }) => families)));
