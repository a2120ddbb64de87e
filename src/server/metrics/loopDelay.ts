// The delay of the event loop. Sampling wakes the thread 50 times a second, so it runs only while
// the metrics are being scraped.
import { type ELDHistogram, monitorEventLoopDelay } from "node:perf_hooks";
import type { MetricsText } from "../../telemetry/metricsText.ts";

const resolutionMs = 20;
/** Sampling stops this long after the last scrape, when Prometheus considers a series stale. */
export const samplingMs = 5 * 60_000;

type Sampler = Pick<ELDHistogram, "enable" | "disable" | "percentile" | "reset">;

export class LoopDelay {
  readonly #newSampler: () => Sampler;
  #sampler: Sampler | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(newSampler = (): Sampler => monitorEventLoopDelay({ resolution: resolutionMs })) {
    this.#newSampler = newSampler;
  }

  /** Writes the delays since the previous scrape; the first scrape reports zero. */
  write(text: MetricsText): void {
    const name = "quorlet_event_loop_delay_seconds";
    this.#sampler ??= this.#newSampler();
    text.family(name, "summary", "Event loop delay in seconds since the last scrape.", []);
    for (const quantile of [0.5, 0.99, 1]) {
      // Each sample includes the timer's own interval.
      const lateNs = this.#sampler.percentile(quantile * 100) - resolutionMs * 1e6;
      text.sample(name, { quantile: `${quantile}` }, Math.max(0, lateNs) / 1e9);
    }

    this.#sampler.reset();
    this.#sampler.enable();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.stop(), samplingMs).unref();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#sampler?.disable();
  }
}
