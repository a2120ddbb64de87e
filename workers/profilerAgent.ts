// `quorlet bench --explain` loads this with `node --import` into the servers that it starts, which
// may be of any release. It takes commands only from its parent process.
import { isMainThread } from "node:worker_threads";
import type { AgentReply, AgentRequest } from "../bench/explain/processProfiler.ts";
import { MemberThreadProfiler, prepareForProfiling } from "../bench/explain/threadProfiler.ts";

if (isMainThread && process.channel !== undefined) {
  prepareForProfiling();
  const profiler = new MemberThreadProfiler();
  const perform = async (request: AgentRequest): Promise<AgentReply> => {
    if (request.kind === "stop") return { profiles: await profiler.stop() };
    await profiler.start(request.intervalUs);
    return { profiles: [] };
  };

  process.on("message", (request: AgentRequest) => {
    void perform(request)
      .catch((error: unknown): AgentReply => ({ profiles: [], error: String(error) }))
      // The callback keeps a closed channel from ending the server.
      .then((reply) => process.send?.(reply, undefined, undefined, () => {}));
  });
  process.channel.unref();
}
