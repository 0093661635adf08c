// Writes the generated parts of the documentation: the reference, and the tables and plots of the experiments.
import { writeFileSync } from "node:fs";
import { figureFiles } from "../figures/figures.ts";
import { commandPages } from "./command-pages.ts";
import { referencePages } from "./reference-pages.ts";

for (const [path, text] of [...commandPages(), ...referencePages()])
  writeFileSync(new URL(`../../docs/${path}`, import.meta.url), text);
for (const [path, text] of figureFiles()) writeFileSync(new URL(`../../${path}`, import.meta.url), text);
