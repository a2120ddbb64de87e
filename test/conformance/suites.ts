// The Go packages whose tests run against Quorlet.

export type SuiteName = "etcd" | "kubernetes-store" | "kubernetes-cache";

export interface Suite {
  readonly name: SuiteName;
  readonly debianPackage: string;
  readonly goPackage: string;
  /** These tests have short deadlines, so they run while no other test does. */
  readonly runAlone: RegExp;
}

export const suites: readonly Suite[] = [
  {
    name: "etcd",
    debianPackage: "golang-etcd-server-dev",
    goPackage: "go.etcd.io/etcd/tests/e2e",
    runAlone: /^TestWatchDelay|^TestCtlV3(Elect|Lock|AuthFromKeyPerm)$|ConcurrentOperation$/,
  },
  {
    name: "kubernetes-store",
    debianPackage: "golang-k8s-apiserver-dev",
    goPackage: "k8s.io/apiserver/pkg/storage/etcd3",
    runAlone: /^TestCompact$/,
  },
  {
    name: "kubernetes-cache",
    debianPackage: "golang-k8s-apiserver-dev",
    goPackage: "k8s.io/apiserver/pkg/storage/cacher",
    runAlone: /Bookmark/,
  },
];
