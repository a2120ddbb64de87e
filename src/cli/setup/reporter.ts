// Prints the messages of the module `setup`.
import type { Reporter } from "../../setup/reporter.ts";
import { sizeText } from "../goText.ts";
import { printInfo, printWarning } from "../serve/print.ts";

export const reporter: Reporter = {
  info: printInfo,
  warn: printWarning,
  transferred: (step, bytes) => printInfo(`${step}: ${sizeText(bytes)}`),
};
