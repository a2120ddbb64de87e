// A table with a name and several figures in each row.
import type { ComponentChildren } from "preact";
import { Empty, type Parent, Scroller, Table } from "../kit/parts.tsx";

interface FiguresProps {
  readonly label: string;
  readonly columns: readonly string[];
  /** Undefined while they are loaded. */
  readonly children: readonly ComponentChildren[] | undefined;
  readonly emptyText: string;
}

export function Figures({ label, columns, children, emptyText }: FiguresProps) {
  if (children === undefined) return null;
  if (children.length === 0) return <Empty>{emptyText}</Empty>;
  return (
    <div class="figures">
      <Scroller label={label}>
        <Table columns={columns}>{children}</Table>
      </Scroller>
    </div>
  );
}

/** @param children the name. */
export function FigureRow({ children, figures }: Parent & { readonly figures: readonly string[] }) {
  return (
    <tr>
      <th scope="row">{children}</th>
      {figures.map((text, at) => (
        <td key={at}>{text}</td>
      ))}
    </tr>
  );
}
