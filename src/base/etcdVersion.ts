// The versions of etcd that the server reports.

/**
 * The etcd release with which our responses are compared. Clients use it to detect features:
 * Kubernetes requires 3.5.13 before it relies on watch progress, and finds newer calls by trying
 * them. Fields and calls of newer releases are served as well.
 */
export const etcdVersion = "3.5.30";

/** Version of the schema in the file that `etcdctl snapshot save` receives. */
export const storageVersion = "3.5.0";
