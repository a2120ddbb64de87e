// The state of each member's disk, and the size of its store against the quota.

import { sizeText } from "../../base/text/sizeText.ts";
import type { Scene, StorageView } from "../../protocol/inspect/scene.ts";
import { nearlyFullShare } from "../../protocol/usage/advice.ts";
import { describeDiskFault } from "../drawing/story.ts";
import { Card, Scroller, Table } from "../kit/parts.tsx";

export function Storage({
  scene: { members },
  historyId,
}: {
  readonly scene: Scene;
  readonly historyId: string | undefined;
}) {
  return (
    <Card title="Storage" class="whole storage" aside="disk, and store size against the quota">
      <Scroller label="Table of storage">
        <Table columns={["Member", "Disk", "Store", "Quota"]}>
          {members.map(({ id, name, storage }) => (
            <tr key={id}>
              <th scope="row">{name}</th>
              {storage ? (
                <Cells {...storage} />
              ) : (
                <td class="muted" colSpan={3}>
                  no report from this member
                </td>
              )}
            </tr>
          ))}
        </Table>
      </Scroller>
      {historyId && (
        <p class="muted">
          History ID: <code>{historyId}</code>
        </p>
      )}
    </Card>
  );
}

function Cells({ obstacle, usedBytes, quotaBytes }: StorageView) {
  const fault = describeDiskFault(obstacle);
  return (
    <>
      <td>
        <span class={`status ${fault ? "bad" : "good"}`}>{fault ?? "ok"}</span>
      </td>
      <td>{sizeText(usedBytes)}</td>
      {quotaBytes === undefined ? (
        <td class="muted">no limit</td>
      ) : (
        <td>
          <meter
            aria-label="Used quota"
            value={usedBytes}
            max={quotaBytes}
            high={nearlyFullShare * quotaBytes}
            optimum={0}
          />{" "}
          {Math.round((100 * usedBytes) / quotaBytes)}% of {sizeText(quotaBytes)}
        </td>
      )}
    </>
  );
}
