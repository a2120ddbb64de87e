// Preloaded into a server. Counts the calls of every JavaScript function in the member's thread, including Node's own.
// Each connection to the port in CALL_COUNTER_PORT receives the counts since the previous one, as JSON.
const { Session } = require("node:inspector");
const { createServer } = require("node:net");
const { workerData } = require("node:worker_threads");

if (workerData?.clusterId !== undefined) {
  const session = new Session();
  session.connect();
  session.post("Profiler.enable");
  session.post("Profiler.startPreciseCoverage", { callCount: true });
  const server = createServer((socket) =>
    session.post("Profiler.takePreciseCoverage", (_error, { result }) => {
      const counts = result.flatMap(({ url, functions }) =>
        functions.map(({ functionName, ranges: [{ startOffset, count }] }) => [
          `${functionName} ${url.split("/").at(-1)}:${startOffset}`,
          count,
        ]),
      );
      socket.end(JSON.stringify(counts));
    }),
  );
  server.listen(Number(process.env.CALL_COUNTER_PORT), "127.0.0.1").unref();
}
