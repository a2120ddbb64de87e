// Prints the messages of the module `setup`.

import { sizeText } from "../../base/text/sizeText.ts";
import type { Reporter } from "../../setup/reporter.ts";
import { printInfo, printWarning } from "./print.ts";

export const reporter: Reporter = {
  info: printInfo,
  warn: printWarning,
  transferred: (step, bytes) => printInfo(`${step}: ${sizeText(bytes)}`),
};
