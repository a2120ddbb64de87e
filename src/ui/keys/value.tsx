// A value as JSON, text or bytes.

import { useMemo, useState } from "preact/hooks";
import { Choice } from "../kit/inputs.tsx";
import { Scroller } from "../kit/parts.tsx";
import { useKeptState } from "../kit/route.ts";
import { detectForms, textIn, type ValueForm } from "../text/valueText.ts";

/** A browser needs seconds to lay out a megabyte of text. */
const charsAtOnce = 100_000;

export function Value({ bytes }: { readonly bytes: Uint8Array }) {
  const [picked, pick] = useKeptState<ValueForm | undefined>("format", undefined);
  const [charsMax, setCharsMax] = useState(charsAtOnce);
  const form = useMemo(() => picked ?? detectForms(bytes)[0] ?? "Bytes", [picked, bytes]);
  const text = useMemo(() => textIn(form, bytes), [form, bytes]);

  return (
    <>
      <Choice<ValueForm>
        label="Format"
        value={form}
        options={["JSON", "Text", "Bytes"]}
        onInput={pick}
      />
      <Scroller label="Value">
        <pre class={form === "Bytes" ? "value bytes" : "value"}>{text.slice(0, charsMax)}</pre>
      </Scroller>
      {text.length > charsMax && (
        <button type="button" onClick={() => setCharsMax(2 * charsMax)}>
          Show more
        </button>
      )}
    </>
  );
}
