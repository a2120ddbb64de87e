// The event loop is sampled only while the metrics are being scraped.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LoopDelay, samplingMs } from "../../../src/server/metrics/loopDelay.ts";
import { MetricsText } from "../../../src/server/metrics/text.ts";

test("sampling starts with a scrape and stops when scrapes stop", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let isEnabled = false;
  const setEnabled = (value: boolean) => (): boolean => {
    isEnabled = value;
    return true;
  };
  const delay = new LoopDelay(() => ({
    enable: setEnabled(true),
    disable: setEnabled(false),
    percentile: () => 25e6,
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

  assert.match(text.take(), /^quorlet_event_loop_delay_seconds\{quantile="1"\} 0\.005$/m);
});
