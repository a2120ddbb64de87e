// Messages of quorlet.History/Identity, which returns the history ID of a cluster.
import { bool, integer, message, response, string } from "./schema.ts";

export const historyIdPath = "/quorlet.History/Identity";

export const historyIdRequest = message({ serializable: bool });
/**
 * The ID is empty until a member that supports history IDs has led the cluster. The version
 * rises with each change of a setting or quota. `isInUse` is false after a restore, an import or a
 * conversion, until a client has written.
 */
export const historyIdResponse = response({
  historyId: string,
  configVersion: integer,
  isInUse: bool,
});
