// Messages of the Lock service.
import { bytes, leaseId, message, singleResponse } from "./schema.ts";

export const decodeLockRequest = message({ name: bytes, lease: leaseId }).decode;
export const decodeUnlockRequest = message({ key: bytes }).decode;
export const encodeLockResponse = singleResponse(bytes).encode;
