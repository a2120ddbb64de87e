// Preload with `node --require` on Linux to enforce the file rules of Windows: a handle must be
// writable to be synced, and the target of a rename must not be open.
const fs = require("node:fs");
const path = require("node:path");

const descriptors = "/proc/self/fd";

function deny(syscall) {
throw Object.assign(new Error(`EPERM: ${syscall} would fail on Windows`), { code: "EPERM" });
}

function requireWritable(fd) {
// The permissions of the link reflect the access mode of the descriptor.
if (!(fs.lstatSync(`${descriptors}/${fd}`).mode & fs.constants.S_IWUSR)) deny("fsync");
}

function requireClosed(_source, target) {
const statOf = (file) => fs.statSync(file, { throwIfNoEntry: false });
const replaced = statOf(target);
if (replaced === undefined) return;
const open = fs.readdirSync(descriptors).map((fd) => statOf(`${descriptors}/${fd}`));
if (open.some((file) => file?.ino === replaced.ino && file.dev === replaced.dev)) deny("rename");
}

function guard(owner, names, check) {
for (const name of names) {
const original = owner[name];
owner[name] = (...args) => {
check(...args);
return original.apply(owner, args);
};
}
return owner;
}

guard(fs, ["fsync", "fsyncSync", "fdatasync", "fdatasyncSync"], requireWritable);
guard(fs, ["rename", "renameSync"], requireClosed);
guard(fs.promises, ["rename"], requireClosed);
const openFile = fs.promises.open;
fs.promises.open = (...args) => openFile(...args).then((file) => guard(file, ["sync", "datasync"], () => requireWritable(file.fd)));
require("node:module").syncBuiltinESMExports();

// Only the module with the file rules sees the other platform.
const rules = path.join("storage", "syncDirectory.");
Object.defineProperty(process, "platform", { get: () => (new Error("caller").stack.includes(rules) ? "win32" : "linux") });
