// The names and URLs of members, in the forms in which etcd writes them.
//
//   v2 store:     JSON nodes { Value, Children }. /0/members/<ID>/raftAttributes has the peer URLs,
//                 and /0/members/<ID>/attributes the name and the client URLs, each as JSON.
//   publication:  up to 3.5, a v2 request { method 2, path 3, value 4 } for those attributes;
//                 later, a request with the field 1301 { member ID 1, { name 1, client URLs 2 } 2 }
import { MemberId } from "../base/brand.ts";
import { utf8Text } from "../base/bytes.ts";
import type { MemberAttributes } from "../state/apply/memberRecord.ts";
import { allBytesIn, bytesIn, integersIn } from "./etcdRecords.ts";

/** What a member announces through the log after each start. */
export type Publication = Pick<MemberAttributes, "id" | "name" | "clientUrls">;

interface StoreNode {
  readonly Value?: string;
  readonly Children?: Readonly<Record<string, StoreNode>> | null;
}

const attributesPath = /^\/0\/members\/([0-9a-f]+)\/attributes$/;

export const parseEtcdMemberId = (hex: string): MemberId => MemberId(BigInt(`0x${hex}`));

/** The ID in the JSON is not used, because a JavaScript number would round it. */
export function parseEtcdMember(id: MemberId, json: Uint8Array | string): MemberAttributes {
  const text = typeof json === "string" ? json : utf8Text(json);
  const { name, peerURLs, clientURLs } = JSON.parse(text);
  return { id, logId: 0, name: name ?? "", peerUrls: peerURLs ?? [], clientUrls: clientURLs ?? [] };
}

/** @param store the data of a Raft snapshot; empty if it has no v2 store. */
export const parseStore = (store: Uint8Array): StoreNode | undefined =>
  JSON.parse(utf8Text(store) || "{}").Root;

export function membersInStore(root: StoreNode | undefined): readonly MemberAttributes[] {
  const members = root?.Children?.["0"]?.Children?.members?.Children ?? {};
  return Object.entries(members).flatMap(([hex, { Children: parts }]) => {
    const id = parseEtcdMemberId(hex);
    const { peerUrls } = parseEtcdMember(id, parts?.raftAttributes?.Value || "{}");
    if (peerUrls.length === 0) return [];
    return { ...parseEtcdMember(id, parts?.attributes?.Value || "{}"), peerUrls };
  });
}

/** @returns undefined for any other request. */
export function publicationIn(request: Uint8Array): Publication | undefined {
  const message = bytesIn(request, 1301);
  if (message.length > 0) {
    const attributes = bytesIn(message, 2);
    return {
      id: MemberId(integersIn(message, 1)[0] ?? 0n),
      name: utf8Text(bytesIn(attributes, 1)),
      clientUrls: allBytesIn(attributes, 2).map((url) => utf8Text(url)),
    };
  }

  if (utf8Text(bytesIn(request, 2)) !== "PUT") return undefined;
  const [, hex] = attributesPath.exec(utf8Text(bytesIn(request, 3))) ?? [];
  return hex === undefined
    ? undefined
    : parseEtcdMember(parseEtcdMemberId(hex), bytesIn(request, 4));
}
