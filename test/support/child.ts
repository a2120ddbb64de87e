// Former location of Child.
import { Child } from "../../bench/harness/child.ts";

export { Child };
