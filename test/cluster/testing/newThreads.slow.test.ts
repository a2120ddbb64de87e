// The tests of per-test clusters, on new threads.
import { defineClusterTests } from "./clusterTests.ts";

defineClusterTests({ reuseThreads: false });
