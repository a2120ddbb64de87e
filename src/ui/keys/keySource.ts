// Reads the rows of the key tree from the cluster: the folders, or the results of a search.
import { gather } from "../live/inspect.ts";
import type { Session } from "../live/session.ts";
import { unescapeBytes } from "../text/byteText.ts";
import { KeyTree, type Place, type Row } from "./keyTree.ts";

/** One request lists more keys than fit on a screen. */
const listedAtOnce = 120;

/** The search form, as the user has typed it. */
export interface Query {
  readonly text: string;
  readonly separator: string;
  readonly inValues: boolean;
  readonly withDeleted: boolean;
}

export interface KeySource {
  readonly tree: KeyTree;
  /** The results of a search have no folders. */
  listOpenFolders?(): readonly string[];
  /** Loads the row of a key, if that is cheap. */
  reveal(key: string, signal: AbortSignal): Promise<void>;
  /** Brings the rows that are in sight up to date. */
  refresh(rows: readonly Row[], chosenKey: string, signal: AbortSignal): Promise<void>;
}

export function createKeySource(session: Session, query: Query): KeySource {
  return query.text === ""
    ? createFolderSource(session, query)
    : createSearchSource(session, query);
}

function createFolderSource(session: Session, { withDeleted, ...query }: Query): KeySource {
  const separator = unescapeBytes(query.separator);
  const tree = new KeyTree(({ prefix, from }, signal) => {
    const list = (from: string) =>
      session.request("List", { prefix, separator, from, withDeleted });
    return gather(list, { from, signal, count: listedAtOnce });
  });

  return {
    tree,
    listOpenFolders: () => tree.listOpenFolders(separator),
    async reveal(key, signal) {
      tree.reveal(key, separator);
      await tree.loadUpTo(key, signal);
    },
    async refresh(rows, _chosenKey, signal) {
      const firstOfFolder = new Map<string, Place>();
      if (rows.length === 0) firstOfFolder.set("", { prefix: "", from: "" });
      for (const row of rows.toReversed()) {
        firstOfFolder.set(row.prefix, row);
        if (row.isOpen && row.entry) {
          firstOfFolder.set(row.entry.key, { prefix: row.entry.key, from: "" });
        }
      }

      for (const place of firstOfFolder.values()) await tree.load(place, signal);
    },
  };
}

/**
 * The results of a search are a tree without folders. They show as soon as there is one. A search
 * may read the whole store, so it is repeated only for the keys in sight. Reading those keys instead
 * would use up the user's rate limit.
 */
function createSearchSource(session: Session, query: Query): KeySource {
  const { inValues, withDeleted } = query;
  const text = unescapeBytes(query.text);
  const search = (from: string, isSingleKey = false) =>
    session.request("Search", { text, inValues, from, withDeleted, isSingleKey });
  const tree = new KeyTree(({ from }, signal) => gather(search, { from, signal, count: 1 }));

  return {
    tree,
    reveal: () => Promise.resolve(),
    async refresh(rows, chosenKey) {
      const keys = rows.flatMap(({ entry }) => entry?.key ?? []);
      // The user may create or restore the open key.
      if (chosenKey !== "") keys.push(chosenKey);
      const results = await Promise.all(keys.map((key) => search(key, true)));

      for (const [i, key] of keys.entries()) {
        const entry = results[i]?.items.find((item) => item.key === key);
        const shown = rows.find((row) => row.entry?.key === key)?.entry;
        if (entry?.kind !== shown?.kind || shown === undefined) tree.replace(key, entry);
      }
    },
  };
}
