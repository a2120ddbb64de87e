// The flags of a member that a joining member should repeat.
import { shellWord } from "../../base/text/shellWord.ts";
import { serverFlags } from "../../commandLine/catalog/serverFlags.ts";
import type { ServerFlagTable } from "../../commandLine/flags/serverFlag.ts";
import type { Flags } from "../../setup/setupRecord.ts";

/** @returns words for a shell. */
export const sharedFlags = (stored: Flags): readonly string[] =>
  Object.entries(stored)
    .filter(([flag]) => (serverFlags as ServerFlagTable)[flag]?.isShared)
    .map(([flag, text]) => `--${flag}=${shellWord(text)}`);
