// Deletes a prefix after showing how many keys it has.

import { useState } from "preact/hooks";
import { fromLatin1 } from "../../base/bytes.ts";
import { withPrefix } from "../../base/collections/intervals.ts";
import { compare, op } from "../../client/kv/txn.ts";
import { Button, Field, Form } from "../kit/inputs.tsx";
import { Card, ExactKey, Problem } from "../kit/parts.tsx";
import { ask } from "../kit/question.tsx";
import { type Report, useAction } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { unescapeBytes } from "../text/byteText.ts";
import { counted } from "../text/numbers.ts";

const title = "Delete a prefix";

interface Preview {
  readonly prefix: string;
  readonly count: number;
  readonly revision: number;
}

export function DeleteCard({ session }: { readonly session: Session }) {
  const { client, writable } = session;
  const [prefix, setPrefix] = useState("");
  const [preview, setPreview] = useState<Preview>();
  const action = useAction(title, prefix);
  const latin1Prefix = unescapeBytes(prefix);
  const range = { prefix: fromLatin1(latin1Prefix) };

  async function countKeys(report: Report): Promise<void> {
    if (!writable.covers(withPrefix(latin1Prefix))) {
      throw new Error("This user may not write all keys with this prefix.");
    }

    const { count, header } = await client.getAll(range, { countOnly: true });
    setPreview(count > 0 ? { prefix, count, revision: header.revision } : undefined);
    if (count === 0) report("No keys have this prefix.");
  }

  async function deleteKeys({ count, revision }: Preview, report: Report): Promise<void> {
    const text = (
      <>
        Delete {counted(count, "key")} with the prefix <ExactKey name={latin1Prefix} />?
      </>
    );
    if (!(await ask({ text, verb: "delete" }))) return;
    setPreview(undefined);

    const isUnchanged = compare(range).modRevision("<", revision + 1);
    const {
      results: [result],
    } = await client.txn().if(isUnchanged).then(op.delete(range)).commit();

    if (result?.kind !== "delete") {
      throw new Error("Nothing was deleted, because keys were added or changed. Count them again.");
    }
    report(`Deleted ${counted(result.deleted, "key")}.`);
  }

  return (
    <Card title={title} aside={<span role="status">{action.status}</span>}>
      <Form class="row" onSubmit={() => action.run(countKeys)}>
        <Field label="Prefix to delete" value={prefix} onInput={setPrefix} required />
        <Button isDisabled={action.isBusy}>Count keys</Button>
        {preview?.prefix === prefix && (
          <Button
            class="danger"
            onPress={() => action.run((report) => deleteKeys(preview, report))}
          >
            Delete {counted(preview.count, "key")}
          </Button>
        )}
      </Form>
      <Problem text={action.problem} />
    </Card>
  );
}
