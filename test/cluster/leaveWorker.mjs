// Lets a worker run TypeScript with the same loader as the tests.
import { register } from "tsx/esm/api";

register();
await import("./leaveWorker.ts");
