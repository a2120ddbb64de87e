// Opens the guided tour, or the run of a seed.
import { useState } from "preact/hooks";
import type { RunName } from "../../protocol/inspect/scene.ts";
import { Field, Form } from "../kit/inputs.tsx";
import { Empty, Problem } from "../kit/parts.tsx";
import { formatHref } from "../kit/route.ts";
import { useLoaded } from "../kit/tasks.ts";
import { Player } from "./player.tsx";
import { record } from "./record.ts";

export function SimulatorView({ subject }: { readonly subject: string }) {
  const { value, problem, reload } = useLoaded(
    async (signal) => record(parseRunName(subject), signal),
    [subject],
  );
  const [seed, setSeed] = useState("");

  return (
    <>
      <Form
        class="row runs"
        onSubmit={() => location.assign(formatHref("simulator", seed.trim(), {}))}
      >
        <p class="muted">
          The server's Raft code runs in your browser on a simulated network.{" "}
          {subject !== "" && <a href={formatHref("simulator", "", {})}>Take the tour</a>}
        </p>
        <Field
          label="Seed"
          class="inline"
          placeholder="a number"
          value={seed}
          onInput={setSeed}
          required
        />
        <button type="submit">Run</button>
      </Form>
      <Problem text={problem} />
      {problem && (
        <p>
          <button type="button" onClick={reload}>
            Try again
          </button>
        </p>
      )}
      {!value && !problem && <Empty>Simulating…</Empty>}
      {value && (
        <Player title={subject === "" ? "A tour of Raft" : `Seed ${subject}`} recording={value} />
      )}
    </>
  );
}

function parseRunName(subject: string): RunName {
  if (subject === "") return "tour";
  if (/^\d+$/.test(subject) && Number.isSafeInteger(Number(subject))) return Number(subject);
  throw new RangeError("The seed must be a non-negative integer.");
}
