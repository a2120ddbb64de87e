// The Go packages whose tests run against Quorlet.

export type SuiteName = "etcd-common" | "etcd-e2e" | "kubernetes-store" | "kubernetes-cache";

export interface GoModule {
  readonly path: string;
  readonly version: string;
}

export interface Suite {
  readonly name: SuiteName;
  readonly module: GoModule;
  /** The package's directory within the module. */
  readonly directory: string;
  /** These tests have short deadlines, so they run while no other test does. */
  readonly runAlone?: RegExp;
}

/** etcd's programs are compiled in the same version. */
export const etcdModule: GoModule = { path: "go.etcd.io/etcd/tests/v3", version: "v3.7.4" };

/** Version 0.37 belongs to Kubernetes 1.37. */
export const kubernetesModule: GoModule = { path: "k8s.io/apiserver", version: "v0.37.2" };

export const suites: readonly Suite[] = [
  {
    name: "etcd-common",
    module: etcdModule,
    directory: "common",
  },
  {
    name: "etcd-e2e",
    module: etcdModule,
    directory: "e2e",
    runAlone:
      /^Test(WatchDelay|GracefulShutdown)|^TestCtlV3(Elect|Lock|AuthFromKeyPerm)$|ConcurrentOperation$/,
  },
  {
    name: "kubernetes-store",
    module: kubernetesModule,
    directory: "pkg/storage/etcd3",
    runAlone: /^TestCompact$/,
  },
  {
    name: "kubernetes-cache",
    module: kubernetesModule,
    directory: "pkg/storage/cacher",
    runAlone: /Bookmark/,
  },
];
