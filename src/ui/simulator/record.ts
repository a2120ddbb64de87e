// Runs the simulator in a browser worker that is loaded on demand, so it costs the members nothing.
import type { Recording, RunName } from "../../server/inspect/scene.ts";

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

export function record(name: RunName, signal: AbortSignal): Promise<Recording> {
  const worker = new Worker(policy.createScriptURL(""), { type: "module" });
  return new Promise<Recording>((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason));
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = ({ message }) =>
      reject(
        new Error(
          message ||
            "The simulator cannot be loaded: the member that served this page is unreachable.",
        ),
      );
    worker.postMessage(name);
  }).finally(() => worker.terminate());
}
