// Creates the typed client. It is a separate module because put, get and del do not load it.
import { Client } from "../client/client.ts";
import type { Cluster } from "./cluster.ts";

export const typedClient = (cluster: Cluster): Client => new Client(cluster.channel);
