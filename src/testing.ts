// biome-ignore-all lint/performance/noBarrelFile: what the package offers to tests stands here.
// The package's exports for tests, with any test runner.

export {
  fixtures,
  inKeySpace,
  type KeySpace,
  type KeySpaceOptions,
  keySpace,
} from "./cluster/testing/keySpace.ts";
export type { Harm, HarmName } from "./cluster/testing/namedFaults.ts";
export type { TestContext } from "./cluster/testing/runner.ts";
export {
  startTestCluster,
  type TestCluster,
  type TestClusterHandle,
  type TestClusterOptions,
  testCluster,
} from "./cluster/testing/testCluster.ts";
export type { TestUser } from "./cluster/testing/users.ts";
