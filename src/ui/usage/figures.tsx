// A table with a name and several figures in each row.
import { type ComponentChildren, createContext } from "preact";
import { useContext } from "preact/hooks";
import { Empty, type Parent, Scroller, Table } from "../kit/parts.tsx";

interface FiguresProps {
  readonly label: string;
  readonly columns: readonly string[];
  /** The rows, or undefined while they are loading. */
  readonly children: readonly ComponentChildren[] | undefined;
  readonly emptyText: string;
}

/** On a narrow screen, each figure is labelled with the name of its column. */
const Columns = createContext<readonly string[]>([]);

export function Figures({ label, columns, children, emptyText }: FiguresProps) {
  if (children === undefined) return null;
  if (children.length === 0) return <Empty>{emptyText}</Empty>;

  return (
    <div class="figures">
      <Scroller label={label}>
        <Columns.Provider value={columns}>
          <Table columns={columns}>{children}</Table>
        </Columns.Provider>
      </Scroller>
    </div>
  );
}

/** @param children the name. */
export function FigureRow({ children, figures }: Parent & { readonly figures: readonly string[] }) {
  const columns = useContext(Columns);
  return (
    <tr>
      <th scope="row">{children}</th>
      {figures.map((text, at) => (
        <td key={at} data-column={columns[at + 1]}>
          {text}
        </td>
      ))}
    </tr>
  );
}
