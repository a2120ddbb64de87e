// Forwards DNS queries to the cluster's server. While the file /tmp/frozen exists, it repeats the last
// response to each question instead, as a cache does.
import { createSocket } from "node:dgram";
import { getServers } from "node:dns";
import { existsSync } from "node:fs";
import { isIPv6 } from "node:net";

const headerBytes = 12;
const queryMsMax = 2_000;
const [upstream] = getServers();
const type = isIPv6(upstream) ? "udp6" : "udp4";
const responses = new Map();

const server = createSocket(type, (query, { address, port }) => {
  // The name ends with a zero, and the record type follows.
  const question = query.toString("latin1", headerBytes, query.indexOf(0, headerBytes) + 3);
  const respond = (response) => server.send([query.subarray(0, 2), response.subarray(2)], port, address);
  if (existsSync("/tmp/frozen") && responses.has(question)) return respond(responses.get(question));
  const socket = createSocket(type, (response) => {
    responses.set(question, response);
    respond(response);
  });
  socket.send(query, 53, upstream);
  setTimeout(() => socket.close(), queryMsMax);
});
server.bind(53);
