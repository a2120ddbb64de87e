// The tests of per-test clusters, on reused threads.
import { defineClusterTests } from "./clusterTests.ts";

defineClusterTests({ reuseThreads: true });
