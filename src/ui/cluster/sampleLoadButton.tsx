// The button that starts and stops the sample load, with a description of what it writes.
import { Problem } from "../kit/parts.tsx";
import { type SampleLoad, sampleWritesPerSec } from "../live/sampleLoad.ts";
import { samplePrefix } from "../live/sampleWriter.ts";

export function SampleLoadButton({ load }: { readonly load: SampleLoad }) {
  const isRunning = load.isRunning.value;

  return (
    <>
      <div class="row sample-load">
        <button
          type="button"
          class={isRunning ? undefined : "primary"}
          onClick={() => (isRunning ? load.stop() : load.start())}
        >
          {isRunning ? "Stop sample load" : "Start sample load"}
        </button>
        <span class="muted">
          Up to {sampleWritesPerSec} writes per second under <code>{samplePrefix}</code>
        </span>
      </div>
      <Problem text={load.problem.value} />
    </>
  );
}
