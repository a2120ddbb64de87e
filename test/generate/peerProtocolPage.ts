// Replaces the list of messages in the page about the peer protocol.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type MessageType, messageTypes } from "../../src/member/peer/messages.ts";
import { projectRoot } from "../support/paths.ts";

export function peerProtocolPage(): string {
  const rows = Object.entries<MessageType>(messageTypes).map(([kind, type]) => {
    const fields = Object.entries(type.fields).map(
      ([name, one]) => `\`${name}: ${one.description}\``,
    );
    return `| ${type.number} | \`${kind}\` | ${type.purpose} | ${fields.join(", ")} |\n`;
  });
  const page = readFileSync(join(projectRoot, "src/docs/internals/peer-protocol.md"), "utf8");
  return page.replace(/(?<=^\| Number \| Message .*\n.*\n)(\|.*\n)*/m, () => rows.join(""));
}
