// Keeps the folders that the user has opened in the address, as in ?open=app/,app/jobs/.
import { useOption } from "../kit/route.ts";
import { useLoaded } from "../kit/tasks.ts";
import { escapeBytes, unescapeBytes } from "../text/byteText.ts";
import type { KeySource } from "./keySource.ts";

/** The address names only the latest folders, so that it stays short enough to share. */
const foldersMax = 20;

interface AddressedFolders {
  /** The prefixes, in the order in which they were opened. */
  readonly folders: readonly string[];
  /** Writes the folders that are open now to the address. */
  update(): void;
}

/** Also opens the folders of an address that the user has entered. */
export function useAddressedFolders(source: KeySource): AddressedFolders {
  const [text, setText] = useOption("open", "");
  const folders = text === "" ? [] : text.split(",").slice(-foldersMax).map(unescapeBytes);
  useLoaded((signal) => Promise.all(folders.map((one) => source.reveal(one, signal))), [text]);

  function update(): void {
    const open = source.listOpenFolders?.() ?? folders;
    const names = open.map((folder) => escapeBytes(folder).replaceAll(",", "\\x2c"));
    setText(names.slice(-foldersMax).join(","));
  }

  return { folders, update };
}
