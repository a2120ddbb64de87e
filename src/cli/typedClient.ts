// Creates the typed client. It is a separate module because put, get and del do not load it.
import { Client } from "../client/client.ts";
import type { ClusterConnection } from "./clusterConnection.ts";

export const typedClient = (cluster: ClusterConnection): Client => new Client(cluster.channel);
