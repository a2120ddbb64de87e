// Reads the steps of a section of the manual: its shell blocks, and those of the walkthrough's
// sections to which it links.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../../../support/paths.ts";

/** The commands below a comment such as "# On host1 and host2, with a copy of key.txt". */
export interface Step {
  /** The page and anchor at which the commands are, such as "production.md#add-users". */
  readonly section: string;
  readonly hosts: readonly string[];
  readonly copiedFile: string | undefined;
  readonly script: string;
}

/** The directory of an earlier release's pages, whose commands must keep working. */
export const releasedGuide = process.env.QUORLET_GUIDE;
const guides = [join(projectRoot, "src/docs/guide"), ...(releasedGuide ? [releasedGuide] : [])];

const blockOrLink = /^( *)```sh\n([\s\S]*?)^\1```$|\]\((production\.md#[\w-]+)\)/gm;
const hostsComment = /^# On (.+?)(?:, with a copy of (\S+))?\n/;

/** The text of both pages, by page and anchor. */
export const sections: ReadonlyMap<string, string> = new Map(
  ["production.md", "recovery.md"].flatMap((page) =>
    guides
      .flatMap((guide) => readFileSync(join(guide, page), "utf8").split(/^##+ /m))
      .map((text) => {
        const heading = text.slice(0, text.indexOf("\n")).toLowerCase();
        return [`${page}#${heading.replace(/[^\w -]/g, "").replaceAll(" ", "-")}`, text] as const;
      }),
  ),
);

export function stepsOf(section: string): readonly Step[] {
  const text = sections.get(section) ?? assert.fail(`there is no section ${section}`);
  return [...text.matchAll(blockOrLink)].flatMap(([, indent, block = "", link]) => {
    if (link !== undefined) return stepsOf(link);
    const parts = block.replace(new RegExp(`^${indent}`, "gm"), "").split(/^(?=# On )/m);
    return parts.map((script): Step => {
      const [, hosts = "", copiedFile] =
        hostsComment.exec(script) ?? assert.fail(`${section} names no host for: ${script}`);
      return { section, hosts: hosts.split(/, | and /), copiedFile, script };
    });
  });
}
