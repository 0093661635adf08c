// All exercises of the built-in machine. Append only: seeds select them by position.
import type { ExerciseFactory } from "../exercise.ts";
import { audit } from "./audit.ts";
import { changes } from "./changes.ts";
import { accounts, lists, once, queues, registers, transactions } from "./data.ts";
import { expiringKeys, timers } from "./deadlines.ts";
import { feeds } from "./feeds.ts";
import { elections, locks, semaphores } from "./leases.ts";
import { limits } from "./limits.ts";
import { outcomes } from "./outcomes.ts";
import { polls } from "./polls.ts";
import { retries } from "./retries.ts";

export const EXERCISES: readonly ExerciseFactory[] = [
  registers,
  lists,
  transactions,
  accounts,
  once,
  queues,
  expiringKeys,
  timers,
  limits,
  changes,
  locks,
  elections,
  semaphores,
  polls,
  audit,
  retries,
  feeds,
  outcomes,
];
