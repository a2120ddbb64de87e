// The system calls that Node has no API for. The package cannot use node:ffi like this, because it
// prints a warning unless the process has a flag.
import type { Executable } from "../base/executable.ts";

const flockFlags = { shared: 1, exclusive: 2, nonBlocking: 4 } as const;
/** MFD_CLOEXEC. */
const closeOnExec = 1;

export const flock: Executable["flock"] = (fd, isShared) => {
  const ffi = process.getBuiltinModule("node:ffi");
  using libc = ffi.dlopen(null, {
    flock: { arguments: ["int32", "int32"], return: "int32" },
    __errno_location: { return: "pointer" },
  });

  const errnoAddress = libc.functions.__errno_location();
  const mode = isShared ? flockFlags.shared : flockFlags.exclusive;
  if (libc.functions.flock(fd, mode | flockFlags.nonBlocking) === 0) return "locked";

  // Node does not save errno, so any other value must count as a lock of another process.
  const errno = ffi.getInt32(errnoAddress);
  const { EINVAL, ENOLCK, ENOSYS, ENOTSUP } = process.getBuiltinModule("node:os").constants.errno;
  return [EINVAL, ENOLCK, ENOSYS, ENOTSUP].includes(errno) ? "missing" : "taken";
};

/** In a thread, `closeSync` would warn of a descriptor that Node has not opened. */
interface MemoryFile {
  readonly fd: number;
  readonly close: () => void;
}

/** @param name appears in /proc/PID/maps. */
export function createMemoryFile(name: string, bytes: Buffer): MemoryFile {
  const { functions } = process.getBuiltinModule("node:ffi").dlopen(null, {
    memfd_create: { arguments: ["string", "uint32"], return: "int32" },
    close: { arguments: ["int32"], return: "int32" },
  });

  const fd = functions.memfd_create(name, closeOnExec);
  if (fd < 0) throw new Error("the system call memfd_create has failed");
  const close = (): void => void functions.close(fd);
  try {
    process.getBuiltinModule("node:fs").writeFileSync(fd, bytes);
  } catch (error) {
    close();
    throw error;
  }
  return { fd, close };
}
