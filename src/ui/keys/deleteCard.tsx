// Deletes a prefix after showing how many keys it has.

import { useState } from "preact/hooks";
import { fromLatin1 } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { parseKeyRange } from "../../client/kv/requests.ts";
import { compare, op } from "../../client/kv/txn.ts";
import { Confirm, Field, Form } from "../kit/inputs.tsx";
import { Card, Problem } from "../kit/parts.tsx";
import { useAction } from "../kit/tasks.ts";
import { unescapeBytes } from "../text/byteText.ts";
import { counted } from "../text/numbers.ts";

interface Preview {
  readonly prefix: string;
  readonly count: number;
  readonly revision: number;
}

export function DeleteCard({ client }: { readonly client: Client }) {
  const [prefix, setPrefix] = useState("");
  const [preview, setPreview] = useState<Preview>();
  const [status, setStatus] = useState("");
  const action = useAction();
  const range = { prefix: fromLatin1(unescapeBytes(prefix)) };

  async function countKeys(): Promise<void> {
    const { count, header } = await client.getAll(range, { countOnly: true });
    setPreview(count > 0 ? { prefix, count, revision: header.revision } : undefined);
    setStatus(count > 0 ? "" : "No keys have this prefix.");
  }

  async function deleteKeys({ revision }: Preview): Promise<void> {
    setPreview(undefined);

    const hasNoNewKeys = {
      ...compare(range.prefix).createRevision("<", revision + 1),
      ...parseKeyRange(range),
    };
    const {
      results: [result],
    } = await client.txn().if(hasNoNewKeys).then(op.delete(range)).commit();

    if (result?.kind !== "delete") {
      throw new Error("Nothing was deleted, because keys were added. Count them again.");
    }
    setStatus(`Deleted ${counted(result.deleted, "key")}.`);
  }

  return (
    <Card title="Delete a prefix" aside={<span role="status">{status}</span>}>
      <Form class="row" onSubmit={() => action.run(countKeys)}>
        <Field label="Prefix to delete" value={prefix} onInput={setPrefix} required />
        <button type="submit" disabled={action.isBusy}>
          Count keys
        </button>
        {preview?.prefix === prefix && (
          <Confirm
            label={`Delete ${counted(preview.count, "key")}`}
            onConfirm={() => action.run(() => deleteKeys(preview))}
          />
        )}
      </Form>
      <Problem text={action.problem} />
    </Card>
  );
}
