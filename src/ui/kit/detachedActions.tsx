// Banners with the progress and the errors of actions whose cards the user has left.
import { useUnloadWarning } from "./route.ts";
import { detachedRuns, hasReport, type Run } from "./tasks.ts";

export function DetachedActions() {
  useUnloadWarning(() => detachedRuns.peek().some(({ isRunning }) => isRunning.peek()));
  return detachedRuns.value.filter(hasReport).map((run) => <Banner key={run} run={run} />);
}

function Banner({ run }: { readonly run: Run }) {
  const failure = run.failure.value;

  function dismiss(): void {
    detachedRuns.value = detachedRuns.value.filter((each) => each !== run);
  }

  return (
    <div class={`row ${failure ? "problem" : "note"}`}>
      <p role={failure ? "alert" : "status"}>
        <b>{run.place}:</b> {`${run.status.value} ${failure?.text ?? ""}`.trim()}
      </p>
      {!run.isRunning.value && (
        <button type="button" class="apart" onClick={dismiss}>
          Dismiss
        </button>
      )}
    </div>
  );
}
