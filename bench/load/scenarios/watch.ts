// watch, watch-latency: puts to one key with many watchers. Each event counts as an operation.
import { decodePutResponse } from "../../../src/protocol/proto/decodeResponses.ts";
import { encodePutRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import { paths, wellFormed, writer } from "../requests.ts";
import { Watchers } from "../watchers.ts";
import { buildNumberedKey, templatePut } from "./keys.ts";
import type { Scenario, ScenarioParts } from "./scenario.ts";

export function watchScenario({ task, recorder }: ScenarioParts): Scenario {
  const { scenario, scope, generator, timeoutMs } = task;
  // Each generator has its own key, so that it knows which events to expect.
  const key = buildNumberedKey(scenario.keySize, 0x7fff_0000_0000 + generator, scope.prefix);
  const put = Buffer.from(encodePutRequest(writer, { ...templatePut(scenario), key }));
  const watchers = new Watchers(scenario.watchers, recorder);

  return {
    recordsItself: true,
    prepare(callers) {
      const connections = [...new Set(callers)];
      const { streams, totalStreams = streams * connections.length } = scenario;
      const length = Math.ceil(totalStreams / connections.length);
      const all = Array.from({ length }, () => connections).flat();
      return watchers.open(all.slice(0, totalStreams), { key });
    },
    run: (_client, caller, onReply, dueMs) =>
      caller.call(paths.put, put, (reply, reason) => {
        if (reply) watchers.expect(wellFormed(decodePutResponse(reply)).header.revision, dueMs);
        onReply(reply, reason);
      }),
    finish: () => watchers.finish(timeoutMs),
  };
}
