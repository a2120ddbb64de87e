// Recent activity of the cluster, as scenes. The page keeps them, so the members need not.
import { signal } from "@preact/signals";
import {
  type ActivitySample,
  type KeyChange,
  sampleMs,
  type Work,
} from "../../protocol/inspect/protocol.ts";
import type { Scene } from "../../protocol/inspect/scene.ts";

const scenesMax = 300_000 / sampleMs;
const changesMax = 12;

export interface LiveScene extends Scene {
  /** Time since the scene before. */
  readonly spanMs: number;
  /** One entry for each sample within that time. */
  readonly works: readonly Work[];
  /** The latencies of the sample load's writes within that time, including retries. */
  readonly sampleWritesMs: readonly number[];
  /** The most recently sampled changes, newest first. */
  readonly changes: readonly KeyChange[];
}

export class History {
  /** The scenes of the last five minutes, oldest first. */
  readonly scenes = signal<readonly LiveScene[]>([]);
  #samples: ActivitySample[] = [];
  #changes: readonly KeyChange[] = [];
  #sampleWritesMs: number[] = [];
  #lastMs = nowMs();

  /** Whether the next scene is overdue, as in a hidden tab, whose timers hardly run. */
  get isLate(): boolean {
    return nowMs() - this.#lastMs > 2 * sampleMs;
  }

  onSample(sample: ActivitySample): void {
    this.#samples.push(sample);

    // Every member reports the same changes.
    const known = this.#changes[0]?.revision ?? 0;
    const added = sample.changes.filter(({ revision }) => revision > known).reverse();
    if (added.length > 0) this.#changes = [...added, ...this.#changes].slice(0, changesMax);
  }

  onSampleWrite(latencyMs: number): void {
    this.#sampleWritesMs.push(latencyMs);
  }

  /** Adds a scene with the activity sampled since the last one. */
  add(state: Pick<Scene, "members" | "cuts" | "alarms">): void {
    const atMs = nowMs();
    const scene: LiveScene = {
      atMs,
      ...state,
      spanMs: atMs - this.#lastMs,
      flights: this.#samples.flatMap(({ flights }) => flights),
      works: this.#samples.map(({ work }) => work),
      sampleWritesMs: this.#sampleWritesMs,
      changes: this.#changes,
    };

    this.#lastMs = atMs;
    this.#samples = [];
    this.#sampleWritesMs = [];
    this.scenes.value = [...this.scenes.value.slice(1 - scenesMax), scene];
  }
}

let originMs = performance.timeOrigin;

/** The time of day, but never going back. `performance.now()` alone stops while a laptop sleeps. */
export function nowMs(): number {
  originMs = Math.max(originMs, Date.now() - performance.now());
  return originMs + performance.now();
}
