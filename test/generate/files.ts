// The committed files that are generated from other source files.
import { describeProtos } from "./descriptors.ts";
import { flagReference } from "./flagReference.ts";

/** The function that returns each file's text, by path. */
export const generatedFiles: Readonly<Record<string, () => string>> = {
  "src/protocol/proto/generatedDescriptors.ts": describeProtos,
  "src/docs/reference/flags.md": flagReference,
};
