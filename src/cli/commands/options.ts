// The command options: prints the flags that all commands accept, as in etcdctl 3.7.

import { flagSection } from "../../commandLine/flags/helpLayout.ts";
import { command } from "../command.ts";
import { globalFlags } from "../globals.ts";

export const options = command({}, async ({ io }) => {
  io.write(flagSection("The following options can be passed to any command", globalFlags));
});
