// Resolves one name in a thread of its own.
import { workerData } from "node:worker_threads";
import { resolveName } from "../../../src/net/nameResolver.ts";

await resolveName(workerData);
