import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { test } from "node:test";
import { createDiskPort } from "../../../src/server/host/diskPort.ts";

const skip = process.platform !== "linux" && "only Linux identifies its running kernel";

test("the containers of a host agree on the ID of a disk", { skip }, (t) => {
  const identifyDisk = (hostName: string, folder: string): number => {
    const hostname = t.mock.method(os, "hostname", () => hostName);
    syncBuiltinESMExports();
    const { id } = createDiskPort({ store: folder, log: folder }, () => false);
    hostname.mock.restore();
    syncBuiltinESMExports();
    return id;
  };

  assert.equal(identifyDisk("one", os.tmpdir()), identifyDisk("two", os.tmpdir()));
  assert.notEqual(identifyDisk("one", os.tmpdir()), identifyDisk("one", "/proc"));
});
