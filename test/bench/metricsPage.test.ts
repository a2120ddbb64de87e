// Reading the metrics of a member that is slow or frozen.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { metricsPage, pageMsMax } from "../../bench/measure/counters.ts";

test("the metrics of a slow member are read, and those of a frozen member time out", async (t) => {
  const server = createServer().listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;

  t.mock.timers.enable({ apis: ["setTimeout"] });
  const pageAfter = async (delayMs: number): Promise<string | undefined> => {
    const page = metricsPage(`127.0.0.1:${port}`, {});
    const response: ServerResponse = (await once(server, "request"))[1];
    t.mock.timers.tick(delayMs);
    response.end("up 1\n");
    return await page;
  };

  assert.equal(await pageAfter(pageMsMax - 1), "up 1\n");
  assert.equal(await pageAfter(pageMsMax), undefined);
});
