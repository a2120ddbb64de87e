// The remedy for a store engine that cannot be loaded.
import assert from "node:assert/strict";
import { test } from "node:test";
import { EngineFault } from "../../src/storage/engineFault.ts";

for (const reason of [
  "lmdb: /lib64/libm.so.6: version `GLIBC_2.33' not found (required by /proc/self/fd/21)",
  "lmdb: libstdc++.so.6: cannot open shared object file: No such file or directory",
]) {
  test(`the remedy names the system's libraries for ${reason}`, () => {
    const { message } = new EngineFault({ kind: "noEngine", wanted: "auto", reason });
    assert.match(message, /\nA library of this system is too old or missing: .*glibc 2\.34/);
  });
}
