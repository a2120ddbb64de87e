// Entry of the dashboard.
import { render } from "preact";
import { App } from "./app.tsx";
import { discardEdit } from "./keys/unsavedEdit.ts";
import { keepFocus } from "./kit/focus.ts";
import { ignoreHeldEnter } from "./kit/inputs.tsx";
import { followAddress } from "./kit/route.ts";

followAddress(discardEdit);
keepFocus();
ignoreHeldEnter();
render(<App />, document.getElementById("page") ?? document.body);
