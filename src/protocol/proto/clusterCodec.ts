// Messages of the Cluster service.
import { bool, id, message, repeated, response, string, strings } from "./schema.ts";

const member = message({
  id,
  name: string,
  peerUrls: strings,
  clientUrls: strings,
  isLearner: bool,
});
const members = repeated(member);

export const decodeMemberListRequest = message({ linearizable: bool }).decode;
export const { decode: decodeMemberAddRequest, encode: encodeMemberAddRequest } = message({
  peerUrls: strings,
  isLearner: bool,
});
/** The request of MemberUpdate and, without URLs, of MemberRemove and MemberPromote. */
export const { decode: decodeMemberIdRequest, encode: encodeMemberIdRequest } = message({
  id,
  peerUrls: strings,
});
export const { decode: decodeMemberAddResponse, encode: encodeMemberAddResponse } = response({
  member,
  members,
});
/** This is also the response to MemberRemove, MemberUpdate and MemberPromote. */
export const { decode: decodeMemberListResponse, encode: encodeMemberListResponse } = response({
  members,
});
