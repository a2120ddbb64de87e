// The StoreBackend port in memory. A crash loses unfinished steps.
import { assert } from "../../base/assert.ts";
import { IncomingSteps } from "../incomingSteps.ts";
import {
  type IncomingStore,
  incomingOutcome,
  type StoreBackend,
  type StorePosition,
} from "../storeBackend.ts";
import { MemoryEngine, type MemoryEngineOptions } from "./memoryEngine.ts";

type Done = (error: Error | undefined) => void;

export class MemoryBackend implements StoreBackend {
  readonly #options: MemoryEngineOptions;
  #engine: MemoryEngine;
  #incoming: { readonly engine: MemoryEngine; readonly steps: IncomingSteps } | undefined;
  #hasCrashed = false;

  constructor(options: MemoryEngineOptions, engine: MemoryEngine = new MemoryEngine(options)) {
    this.#options = options;
    this.#engine = engine;
  }

  get engine(): MemoryEngine {
    return this.#engine;
  }

  begin(): IncomingStore {
    assert(this.#incoming === undefined, "one incoming store at a time");

    const engine = new MemoryEngine(this.#options);
    const steps = new IncomingSteps({
      submit: (batch, done) => engine.submit(batch, done),
      finish: (_at, done) => this.#options.defer(() => done(undefined)),
      swap: (kind, done) =>
        this.#whenIdle(
          () => (kind === "replace" ? this.#engine.adopt(engine) : this.#take(engine)),
          done,
        ),
      abandon: () => {
        this.#incoming = undefined;
      },
    });

    this.#incoming = { engine, steps };
    return steps;
  }

  /** Returns the backend after a crash and restart. This one is dead from then on. */
  afterCrash(logBase: StorePosition): MemoryBackend {
    this.#hasCrashed = true;
    const finished = this.#incoming?.steps.finished;
    this.#incoming?.steps.end();

    const incoming = this.#incoming?.engine.afterCrash();
    const engine = this.#engine.afterCrash();
    const isTaken = incomingOutcome(finished, logBase) === "take";
    return new MemoryBackend(this.#options, isTaken ? incoming : engine);
  }

  close(): Promise<void> {
    this.#hasCrashed = true;
    this.#incoming?.steps.end();
    return this.#engine.close();
  }

  #whenIdle(act: () => void, done: Done): void {
    this.#options.defer(() => {
      this.#engine.whenIdle(() => {
        if (this.#hasCrashed) return;
        act();
        this.#incoming = undefined;
        done(undefined);
      });
    });
  }

  #take(engine: MemoryEngine): void {
    this.#engine.closeNow();
    this.#engine = engine;
  }
}
