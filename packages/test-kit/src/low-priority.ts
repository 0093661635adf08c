// The setup file of simulated and CPU-bound tests. It lowers their process priority, so that they yield to tests of real
// replicas, which have timeouts.
import { getPriority, setPriority } from "node:os";

setPriority(Math.max(5, getPriority()));
