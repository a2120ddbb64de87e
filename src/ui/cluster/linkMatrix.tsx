// The state and round trip of each link, as its first member reports them.
import type { PeerRoute } from "../../protocol/inspect/peerRoute.ts";
import type { Scene } from "../../protocol/inspect/scene.ts";
import { Card, Scroller, Table } from "../kit/parts.tsx";

export function LinkMatrix({ scene: { members } }: { readonly scene: Scene }) {
  if (members.length < 2) return null;
  return (
    <Card title="Links" class="whole link-matrix" aside="state and round trip">
      <Scroller label="Table of links">
        <Table columns={["From", ...members.map(({ name }) => `To ${name}`)]}>
          {members.map((from) => (
            <tr key={from.id}>
              <th scope="row">{from.name}</th>
              {members.map(({ id }) => (
                <Cell key={id} route={from.health === "up" ? from.routes?.[id] : undefined} />
              ))}
            </tr>
          ))}
        </Table>
      </Scroller>
    </Card>
  );
}

function Cell({ route }: { readonly route: PeerRoute | undefined }) {
  return (
    <td class={route?.state ?? "muted"}>
      {route?.state ?? "–"}
      {route?.roundTripMs !== undefined && ` ${route.roundTripMs.toFixed(1)} ms`}
    </td>
  );
}
