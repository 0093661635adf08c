import { ConfigProblems } from "../../config/problem.ts";

export const EMPTY_VOLUME = "empty the volume; the replica then joins with a new key";

export const configProblem = (key: string, what: string): ConfigProblems =>
  new ConfigProblems([{ key, where: "", what }]);
