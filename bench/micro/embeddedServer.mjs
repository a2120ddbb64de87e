// The member's side of embedded.ts: a thread whose put returns a constant.
import { parentPort } from "node:worker_threads";
import { register } from "tsx/esm/api";

register();
const { BatchServer } = await import("../../src/server/listener/batchServer.ts");
const { overMessagePort } = await import("../../src/server/listener/sessionPort.ts");

const answer = Buffer.from("0a0c0801100218ffffff0320ff01", "hex");
const door = new BatchServer({
  requestFlush: () => setImmediate(() => door.flush()),
  onMistake: (error) => {
    throw error;
  },
});
door.serve({
  unary: new Map([["/etcdserverpb.KV/Put", (call) => call.respond(answer)]]),
  stream: new Map(),
});
parentPort.on("message", ({ port }) => door.attach(overMessagePort(port)));
