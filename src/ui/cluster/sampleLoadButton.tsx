// The button that starts and stops the sample load, with a description of what it writes.
import { withPrefix } from "../../base/collections/intervals.ts";
import { Button } from "../kit/inputs.tsx";
import { Problem } from "../kit/parts.tsx";
import { sampleWritesPerSec } from "../live/sampleLoad.ts";
import { samplePrefix } from "../live/sampleWriter.ts";
import type { Session } from "../live/session.ts";

export function SampleLoadButton({ session }: { readonly session: Session }) {
  const load = session.sampleLoad;
  const isRunning = load.isRunning.value;
  if (!isRunning && !session.writable.covers(withPrefix(samplePrefix))) return null;

  return (
    <>
      <div class="row sample-load">
        <Button
          class={isRunning ? undefined : "primary"}
          onPress={() => (isRunning ? load.stop() : load.start())}
        >
          {isRunning ? "Stop sample load" : "Start sample load"}
        </Button>
        <span class="muted">
          Up to {sampleWritesPerSec} writes per second under <code>{samplePrefix}</code>
        </span>
      </div>
      <Problem text={load.problem.value} />
    </>
  );
}
