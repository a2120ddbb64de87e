// Runs the simulator in a browser worker, so it costs the members nothing.
import type { Recording, RunName } from "../../protocol/inspect/scene.ts";

interface ScriptPolicy {
  createScriptURL(ignored: string): string;
}

declare global {
  interface Window {
    readonly trustedTypes?: { createPolicy(name: string, rules: ScriptPolicy): ScriptPolicy };
  }
}

/** The content policy lets the page start this one script and no other. */
const rules: ScriptPolicy = { createScriptURL: () => "simulator.js" };
const policy = window.trustedTypes?.createPolicy("simulator", rules) ?? rules;

const notLoadedText =
  "The simulator cannot be loaded: the member that served this page is unreachable.";

/** A worker is used again, because only the member that served the page can supply a new one. */
let idleWorker: Worker | undefined;
let tour: Promise<Recording> | undefined;

/** Records the tour in advance. After a failure, the view tries again and reports the error. */
export function preloadSimulator(): void {
  recordTourOnce().catch(() => {});
}

export function record(name: RunName, signal: AbortSignal): Promise<Recording> {
  return name === "tour" ? recordTourOnce() : runInWorker(name, signal);
}

function recordTourOnce(): Promise<Recording> {
  tour ??= runInWorker("tour").catch((error: unknown) => {
    tour = undefined;
    throw error;
  });
  return tour;
}

async function runInWorker(name: RunName, signal?: AbortSignal): Promise<Recording> {
  const worker = idleWorker ?? new Worker(policy.createScriptURL(""), { type: "module" });
  idleWorker = undefined;

  try {
    const recording = await new Promise<Recording>((resolve, reject) => {
      signal?.addEventListener("abort", () => reject(signal.reason));
      worker.onmessage = ({ data }) => resolve(data);
      worker.onerror = ({ message }) => reject(new Error(message || notLoadedText));
      worker.postMessage(name);
    });
    idleWorker ??= worker;
    return recording;
  } finally {
    if (worker !== idleWorker) worker.terminate();
  }
}
