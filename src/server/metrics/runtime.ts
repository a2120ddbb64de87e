import { type PerformanceEntry, PerformanceObserver } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";
import { readSystemFile } from "../../base/system.ts";
import type { MetricsText } from "../../telemetry/metricsText.ts";

/** Number of recent pauses from which the quantiles are computed. */
const pausesMax = 512;
const quantiles = [0, 0.25, 0.5, 0.75, 1];

export class Runtime {
  readonly #observer: PerformanceObserver;
  readonly #pausesSec: number[] = [];
  #pauseCount = 0;
  #pauseSumSec = 0;
  #lastPauseAtSec = 0;

  constructor() {
    this.#observer = new PerformanceObserver((list) => this.#onEntries(list.getEntries()));
    this.#observer.observe({ entryTypes: ["gc"] });
  }

  close(): void {
    this.#observer.disconnect();
  }

  write(text: MetricsText): void {
    const heap = getHeapStatistics();
    const version = `node${process.version}`;
    const help = "The runtime: Node, not Go.";
    text.gauge("go_info", help, 1, { version });
    text.gauge("etcd_server_go_version", help, 1, { server_go_version: version });

    const active = process.getActiveResourcesInfo().length;
    text.gauge("go_goroutines", "Handles and requests that keep the event loop alive.", active);
    text.gauge("go_threads", "Threads of the process.", threadCount());

    const memory: readonly (readonly [name: string, bytes: number])[] = [
      ["alloc", heap.used_heap_size + heap.external_memory],
      ["heap_alloc", heap.used_heap_size],
      ["heap_inuse", heap.total_physical_size],
      ["heap_idle", Math.max(0, heap.total_heap_size - heap.used_heap_size)],
      ["heap_sys", heap.total_heap_size],
      ["sys", heap.total_heap_size + heap.external_memory],
      ["next_gc", heap.heap_size_limit],
    ];
    for (const [name, bytes] of memory) {
      text.gauge(`go_memstats_${name}_bytes`, "Bytes of memory in this member's thread.", bytes);
    }

    text.gauge(
      "go_memstats_last_gc_time_seconds",
      "Unix time of the last garbage collection.",
      this.#lastPauseAtSec,
    );
    this.#writePauses(text);
  }

  #writePauses(text: MetricsText): void {
    const name = "go_gc_duration_seconds";
    const sorted = this.#pausesSec.toSorted((a, b) => a - b);
    const help = "Duration of the last 512 garbage collection pauses in seconds.";
    text.family(name, "summary", help, []);
    for (const quantile of quantiles) {
      const pauseSec = sorted[Math.floor(quantile * (sorted.length - 1))] ?? 0;
      text.sample(name, { quantile: `${quantile}` }, pauseSec);
    }
    text.sample(`${name}_sum`, {}, this.#pauseSumSec);
    text.sample(`${name}_count`, {}, this.#pauseCount);
  }

  #onEntries(entries: readonly PerformanceEntry[]): void {
    for (const { duration } of entries) {
      const pauseSec = duration / 1000;
      this.#pausesSec[this.#pauseCount % pausesMax] = pauseSec;
      this.#pauseCount++;
      this.#pauseSumSec += pauseSec;
    }
    this.#lastPauseAtSec = Date.now() / 1000;
  }
}

function threadCount(): number {
  const status = readSystemFile("/proc/self/status");
  return Number(/^Threads:\s+(\d+)$/m.exec(status)?.[1] ?? 0);
}
