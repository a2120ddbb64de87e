// Lists the client URLs that the members advertise.
import type { Message } from "../../protocol/proto/message.ts";
import type { ClusterConnection } from "./clusterConnection.ts";

/** @param list a response to MemberList. */
export const advertisedUrls = (cluster: ClusterConnection, list: Message): readonly string[] =>
  list.parts("members").flatMap((member) => cluster.usableUrls(member.texts("clientURLs")));
