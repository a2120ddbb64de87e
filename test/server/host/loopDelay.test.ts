// The event loop is sampled only while the metrics are being scraped.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LoopDelay, samplingMs } from "../../../src/server/metrics/loopDelay.ts";
import { MetricsText } from "../../../src/telemetry/metricsText.ts";

test("sampling starts with a scrape and stops when scrapes stop", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  // A sample includes the sampling interval of 20 ms, which the reported delay excludes.
  const intervalMs = 20;
  const delayMs = 5;
  const sampleNs = (intervalMs + delayMs) * 1e6;

  let isEnabled = false;
  const setEnabled = (value: boolean) => (): boolean => {
    isEnabled = value;
    return true;
  };
  const delay = new LoopDelay(() => ({
    enable: setEnabled(true),
    disable: setEnabled(false),
    percentile: () => sampleNs,
    reset: () => {},
  }));
  const text = new MetricsText();

  for (const scrapes of [3, 1]) {
    assert.equal(isEnabled, false);
    for (let i = 0; i < scrapes; i++) {
      delay.write(text);
      t.mock.timers.tick(samplingMs - 1);
      assert.equal(isEnabled, true);
    }
    t.mock.timers.tick(1);
  }

  const reported = /^quorlet_event_loop_delay_seconds\{quantile="1"\} (.*)$/m.exec(text.take());
  assert.equal(reported?.[1], `${delayMs / 1000}`);
});
