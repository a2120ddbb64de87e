// The versions of etcd that the server and the commands report.

/**
 * The versions that a server can report. The first is the default, and the release with which our
 * responses are compared. Go's client can reject a server that is two minor versions behind it.
 */
export const etcdVersions = ["3.7.4", "3.5.30"] as const;
export type EtcdVersion = (typeof etcdVersions)[number];
export const [defaultEtcdVersion] = etcdVersions;

/** Version of the schema in the file that `etcdctl snapshot save` receives. */
export const storageVersion = "3.5.0";

/** Returns the major and minor version, such as "3.7". */
export const withoutPatch = (version: string): string => version.split(".", 2).join(".");

/** As in etcd, the patch number of the cluster version is 0. */
export const toClusterVersion = (version: string): string => `${withoutPatch(version)}.0`;
