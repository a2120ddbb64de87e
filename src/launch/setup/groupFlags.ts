// Reads a container's place among the containers of `autojoin` from the command's flags.

import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { Coordination } from "../../setup/autojoin/coordination.ts";
import { canonical, Group, numberedHosts } from "../../setup/autojoin/group.ts";
import { SharedDirectory, StatefulSet, sizeMax } from "../../setup/autojoin/platform.ts";
import type { SetupLine } from "./setupLine.ts";

export function readGroup(settings: SetupLine<"autojoin">["settings"]): Group {
  const pattern = settings.required("hosts");
  if (!pattern.includes("{}")) throw settings.invalid("hosts", "a host name that contains {}");
  const hosts = numberedHosts(pattern);
  const host = canonical(settings.required("advertise"));
  if (!hosts.includes(host)) {
    throw settings.invalid("advertise", `${pattern} with a number below ${sizeMax} for {}`);
  }

  if (settings.isSet("statefulset") === settings.isSet("shared-dir")) {
    throw usageError("pass either --statefulset or --shared-dir");
  }
  const shared = settings.isSet("shared-dir")
    ? new SharedDirectory(settings.text("shared-dir"))
    : undefined;
  const needsSize = shared !== undefined && host === hosts[0];
  if (settings.isSet("size") !== needsSize) {
    throw usageError("--size is required for member 0 with --shared-dir, and invalid otherwise");
  }

  return new Group({
    hosts,
    host,
    platform: shared ?? new StatefulSet(settings.text("statefulset")),
    coordination: new Coordination(
      settings.text("secret-file") || (shared?.secretFile ?? settings.required("secret-file")),
      settings.integer("coordination-port"),
    ),
  });
}
