// Commander keeps only the last value of a repeated flag, without notice.
import type { Command } from "commander";
import { repeatedFlagWarning } from "../src/commandLine/flags/flag.ts";

export function warnOfRepeatedFlags(command: Command): void {
  for (const option of command.options.filter(({ variadic }) => !variadic)) {
    const values = new Set<unknown>();
    command.on(`option:${option.name()}`, (value: unknown) => {
      // Only the second distinct value warns, so that each flag has one warning.
      if (values.size === 1 && !values.has(value)) {
        console.error(`Warning: ${repeatedFlagWarning(option.name())}`);
      }
      values.add(value);
    });
  }
  command.commands.forEach(warnOfRepeatedFlags);
}
