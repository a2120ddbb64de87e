// downgrade validate, enable and cancel, as in etcdctl 3.6.
import { ask } from "../callMethod.ts";
import { type Verb, verb } from "../command.ts";
import { badArguments } from "../failure.ts";

const actions = { validate: 0, enable: 1, cancel: 2 } as const;

export const validate = downgradeVerb("validate");
export const enable = downgradeVerb("enable");
export const cancel = downgradeVerb("cancel");

function downgradeVerb(name: keyof typeof actions): Verb {
  return verb({}, async ({ words, ...call }) => {
    const [version = "", ...more] = words;
    if (version === "" && name !== "cancel") throw badArguments("TARGET_VERSION not provided");
    if (more.length > 0) throw badArguments("too many arguments");
    const { message, answer } = await ask(
      await call.cluster(),
      "/etcdserverpb.Maintenance/Downgrade",
      { action: actions[name], version },
    );
    await call.print({
      answer,
      simple: () => [`Downgrade ${name} success, cluster version ${message.text("version")}`],
    });
  });
}
