// The clients that members have recently slowed. The card is hidden if there are none.
import { Card, Scroller, Table } from "../kit/parts.tsx";
import type { Session } from "../live/session.ts";

export function SlowedClients({ session }: { readonly session: Session }) {
  const rows = session.slowedClients.value;
  if (rows.length === 0) return null;
  return (
    <Card title="Slowed clients" class="whole" aside="in the last 30 seconds">
      <Scroller label="Table of slowed clients">
        <Table columns={["Client", "Member", "Reason"]}>
          {rows.map(({ client, member, reason }) => (
            <tr key={`${member} ${reason} ${client}`}>
              <th scope="row">{client}</th>
              <td>{member}</td>
              <td>{reason === "user limit" ? "exceeds its limit" : `sends too many ${reason}`}</td>
            </tr>
          ))}
        </Table>
      </Scroller>
    </Card>
  );
}
