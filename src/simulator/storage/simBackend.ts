// The store backend of a simulated member. It instruments each engine, including after a snapshot.
import type { Engine } from "../../storage/engine.ts";
import type { IncomingStore, StoreBackend } from "../../storage/storeBackend.ts";
import type { CrashSite } from "../faults/sites.ts";

export function backendWith(
  backend: StoreBackend,
  wrap: (engine: Engine) => Engine,
  pass: (site: CrashSite) => void = () => {},
): StoreBackend {
  let inner = backend.engine;
  let outer = wrap(inner);
  const { freeBytes, sync } = backend;
  return {
    ...(freeBytes && { freeBytes: freeBytes.bind(backend) }),
    ...(sync && { sync: sync.bind(backend) }),
    get engine() {
      if (backend.engine !== inner) {
        inner = backend.engine;
        outer = wrap(inner);
      }
      return outer;
    },
    begin: () => incomingWith(backend.begin(), pass),
    close: () => backend.close(),
  };
}

/** Every step is a crash site. */
function incomingWith(incoming: IncomingStore, pass: (site: CrashSite) => void): IncomingStore {
  return {
    add: (rows, done) => {
      pass("snapshot.add");
      incoming.add(rows, done);
    },
    change: (batch, done) => {
      pass("snapshot.add");
      incoming.change(batch, done);
    },
    finish: (at, done) => {
      pass("snapshot.finish");
      incoming.finish(at, (error) => {
        pass("snapshot.finished");
        done(error);
      });
    },
    commit: (done) => {
      pass("snapshot.commit");
      incoming.commit((error) => {
        pass("snapshot.committed");
        done(error);
      });
    },
    replace: (done) => {
      pass("snapshot.commit");
      incoming.replace((error) => {
        pass("snapshot.committed");
        done(error);
      });
    },
    abandon: () => incoming.abandon(),
  };
}
