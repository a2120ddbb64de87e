// Replaces the list of messages in the page about the peer protocol.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type MessageType, messageTypes } from "../../src/member/peer/messages.ts";
import { projectRoot } from "../support/paths.ts";

export function peerProtocolPage(): string {
  const rows = Object.entries<MessageType>(messageTypes).map(
    ([kind, type]) => `| ${type.number} | \`${kind}\` | ${type.purpose} |\n`,
  );
  const page = readFileSync(join(projectRoot, "src/docs/internals/peer-protocol.md"), "utf8");
  return page.replace(/(?<=^\| Number \| Message .*\n.*\n)(\|.*\n)*/m, () => rows.join(""));
}
