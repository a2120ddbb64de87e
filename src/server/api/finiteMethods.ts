// Which methods finish without waiting for another client. A graceful shutdown waits only for these.

const openEnded = /\/(Lock|Campaign|Observe|Watch|LeaseKeepAlive|ServerReflectionInfo|Activity)$/;

export const isFiniteMethod = (path: string): boolean => !openEnded.test(path);
