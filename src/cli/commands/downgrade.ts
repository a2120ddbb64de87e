// The commands downgrade validate, enable and cancel, as in etcdctl 3.6.

import { callMethod } from "../../admin/connection/callMethod.ts";
import { badArguments } from "../../admin/failure.ts";
import { type Command, command } from "../command.ts";

const actions = { validate: 0, enable: 1, cancel: 2 } as const;

export const validate = downgradeCommand("validate");
export const enable = downgradeCommand("enable");
export const cancel = downgradeCommand("cancel");

function downgradeCommand(name: keyof typeof actions): Command {
  return command({}, async ({ words, ...call }) => {
    const [version = "", ...more] = words;
    if (version === "" && name !== "cancel") throw badArguments("TARGET_VERSION not provided");
    if (more.length > 0) throw badArguments("too many arguments");

    const { message, encoded } = await callMethod(
      await call.cluster(),
      "/etcdserverpb.Maintenance/Downgrade",
      { action: actions[name], version },
    );
    await call.print({
      encoded,
      simple: () => [`Downgrade ${name} success, cluster version ${message.text("version")}`],
    });
  });
}
