// Setup file of simulated and computed tests: they give way to tests of real replicas, which have timeouts.
import { getPriority, setPriority } from "node:os";

setPriority(Math.max(5, getPriority()));
