// Piscina tasks that hash passwords, each about fifty milliseconds of work. Their thread has a
// lower priority than the members'.
import { compareSync, encodeBase64, hashSync } from "bcryptjs";
import type { CheckTask, HashTask } from "../src/server/host/passwordPool.ts";

/** The prefix of Go's bcrypt; the algorithm is the same. */
const bcryptPrefix = "$2a$";
const saltBytes = 16;

export function hash({ password, cost }: HashTask): string {
  const salt = encodeBase64([...crypto.getRandomValues(new Uint8Array(saltBytes))], saltBytes);
  return hashSync(password, `${bcryptPrefix}${String(cost).padStart(2, "0")}$${salt}`);
}

export const check = ({ password, hash }: CheckTask): boolean => compareSync(password, hash);
