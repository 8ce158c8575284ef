// Updates the use of the GPUs on the page of a job. It changes all the time, without events.
const every = 5000; // ms, as often as hosts read their GPUs

const panel = () => document.getElementById("gpus");

/** Replaces the panel, unless its text is selected. After a failure, it stays as it is. */
async function update() {
  const response = await fetch(`${location.pathname}/gpus`, { signal: AbortSignal.timeout(3 * every) });
  if (!response.ok) return;
  const next = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("gpus");
  const old = panel(), selection = getSelection();
  if (!next || !selection.isCollapsed && old.contains(selection.anchorNode)) return;
  const focus = old.contains(document.activeElement) && document.activeElement.getAttribute("href");
  old.replaceWith(next);
  if (focus) [...next.querySelectorAll("a")].find((link) => link.getAttribute("href") === focus)?.focus({ preventScroll: true });
}

async function follow() {
  for (let pause = panel().hasAttribute("data-late") ? 0 : every; !panel().hasAttribute("data-final"); pause = every) {
    await new Promise((resolve) => setTimeout(resolve, pause));
    if (!document.hidden) await update().catch(() => {}); // app.js reports a controller that does not respond
  }
}

follow();
