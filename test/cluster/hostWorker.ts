// Starts and closes a cluster in a worker thread.
import { workerData } from "node:worker_threads";
import { Cluster } from "../../src/cluster/cluster.ts";

const cluster = await Cluster.start(workerData);
await cluster.close();
