// This container's place among the numbered containers of `autojoin`, from the command's flags.
import { fieldsOf, type Json, listOf } from "../../../server/enrollment/protocol.ts";
import { usageError } from "../../flags/serverSyntax.ts";
import type { Settings } from "../../serve/settings.ts";
import { parseHost } from "../hostName.ts";
import { required } from "../setupLine.ts";
import { Coordination } from "./coordination.ts";
import { type Platform, SharedDirectory, StatefulSet, sizeMax } from "./platform.ts";

/** The spelling that `init` and `join` put in the membership. */
const canonical = (host: string): string => parseHost(host) ?? host;

export class Group {
  readonly ordinal: number;
  readonly host: string;
  readonly platform: Platform;
  readonly coordination: Coordination;
  readonly #hosts: readonly string[];

  constructor(settings: Settings) {
    const pattern = required(settings, "hosts");
    if (!pattern.includes("{}")) throw settings.invalid("hosts", "a host name that contains {}");
    this.#hosts = Array.from({ length: sizeMax }, (_, at) =>
      canonical(pattern.replace("{}", `${at}`)),
    );
    this.host = canonical(required(settings, "advertise"));
    this.ordinal = this.#hosts.indexOf(this.host);
    if (this.ordinal === -1) {
      throw settings.invalid("advertise", `${pattern} with a number below ${sizeMax} for {}`);
    }
    if (settings.isSet("statefulset") === settings.isSet("shared-dir")) {
      throw usageError("pass either --statefulset or --shared-dir");
    }
    const shared = settings.isSet("shared-dir")
      ? new SharedDirectory(settings.text("shared-dir"))
      : undefined;
    if (settings.isSet("size") !== (shared !== undefined && this.ordinal === 0)) {
      throw usageError("--size is required for member 0 with --shared-dir, and invalid otherwise");
    }
    this.platform = shared ?? new StatefulSet(settings.text("statefulset"));
    this.coordination = new Coordination(
      settings.text("secret-file") || (shared?.secretFile ?? required(settings, "secret-file")),
      settings.integer("coordination-port"),
    );
  }

  /** The hosts of the other members in a cluster of this size. */
  others(size: number): readonly string[] {
    return this.#hosts.slice(0, size).filter((host) => host !== this.host);
  }

  /** @returns the IDs and ordinals in a member list; -1 for members that were added by hand. */
  membersIn({ members }: Json): readonly { readonly id: string; readonly ordinal: number }[] {
    return listOf(members)
      .map(fieldsOf)
      .map(({ id, peerUrls }) => {
        const url = `${listOf(peerUrls)[0]}`;
        const ordinal = URL.canParse(url) ? this.#hosts.indexOf(new URL(url).hostname) : -1;
        return { id: `${id}`, ordinal };
      });
  }
}
