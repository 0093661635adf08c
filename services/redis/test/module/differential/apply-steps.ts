// The program of a child process.
import { searchModule } from "@quorate/search/module";
import { applyJob } from "./apply-job.ts";

applyJob([searchModule]);
