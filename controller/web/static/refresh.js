// Keeps every page fresh by one rule: a visible page shows what a reload would have shown at most ten seconds ago, or
// it says when it was last updated, and why it is out of date. A hidden page sends no requests.
import { patch } from "/static/patch.js";
import { receive } from "/static/socket.js";
import { exactTime, setClock, showTimes } from "/static/times.js";

// All in ms.
export const maxAge = 10000;
const period = 5000; // between the starts of two requests, so each has maxAge - period to finish
const minPause = 1000; // between two requests
const busyShare = 20; // after an event, the pause is this many times the last request's duration, up to the period
const requestLimit = 30000; // a slower request is aborted, so that the next one can begin

const slow = "The controller is slow or not responding.";
const notice = document.getElementById("connection");

let shownAt = performance.timeOrigin; // when the request for the state on the page began
let why = slow; // the reason to show once the page is older than maxAge
let last = { begun: shownAt, ended: Date.now() }; // the latest request
let loading = false, changed = false, timer, endEvents;

/** Shows the notice while the page is too old. */
function showAge() {
  notice.hidden = Date.now() - shownAt <= maxAge;
  const text = `This page has not been updated since ${exactTime(shownAt)}. ${why}`, line = notice.firstElementChild;
  if (!notice.hidden && line.textContent !== text) line.textContent = text; // screen readers announce each change
}

/** Applies a newer copy of the page. It returns false if a part was skipped; see patch. */
function update(fresh) {
  setClock(fresh);
  showTimes(fresh);
  const focus = document.activeElement, panel = focus.closest("section[id]");
  document.title = fresh.title;
  const whole = ["top", "stale", "main"].map((id) => patch(document.getElementById(id), fresh.getElementById(id))).every(Boolean);
  if (!focus.isConnected) { // so that the next Tab continues nearby
    const nearby = panel?.isConnected ? panel : document.getElementById("main");
    nearby.tabIndex = -1;
    nearby.focus({ preventScroll: true });
  }
  document.dispatchEvent(new Event("refreshed"));
  return whole;
}

/** Requests this page again, and applies it. It returns why the page is still out of date, or "". */
async function load() {
  let response, fresh;
  try {
    response = await fetch(location.href, {
      headers: { Accept: "text/html", "Rc-Refresh": "true" }, redirect: "manual", signal: AbortSignal.timeout(requestLimit),
    });
    fresh = new DOMParser().parseFromString(await response.text(), "text/html");
  } catch {
    return "The controller is not responding.";
  }
  if (response.status === 204) { // the page already shows the age of its contents
    document.getElementById("stale").replaceChildren(); // there is a leader
    return "";
  }
  if (fresh.body.dataset.status === document.body.dataset.status) {
    return update(fresh) ? "" : "The log stays as it is while its text is selected.";
  }
  if (response.status >= 500 || response.status === 429) {
    const reason = fresh.querySelector("#main [role=alert]");
    return reason ? `${fresh.querySelector("h1").textContent}: ${reason.textContent}` : `A proxy responds with status ${response.status}.`;
  }
  location.reload(); // the subject or the session has ended, or an error is over
  return "It is being reloaded.";
}

async function refresh() {
  const begun = Date.now();
  loading = true;
  changed = false;
  try {
    const failure = await load();
    why = failure || slow;
    if (!failure) shownAt = begun;
  } finally {
    loading = false;
    last = { begun, ended: Date.now() };
    showAge();
    schedule();
  }
}

/** Sets the time of the next request. The pause is never shorter than the last request, so a slow controller can recover. */
function schedule() {
  clearTimeout(timer);
  if (loading || document.hidden) return;
  const took = last.ended - last.begun, untilPeriod = period - took;
  const pause = Math.max(minPause, Math.min(took, period), changed ? Math.min(busyShare * took, untilPeriod) : untilPeriod);
  timer = setTimeout(refresh, Math.min(last.ended + pause - Date.now(), pause)); // the clock may have been set back
}

/** Brings the next request forward, because the cluster has changed. */
function hurry() {
  changed = true;
  schedule();
}

/** Adds links to this page on other controllers to the notice, by their names. */
function linkTo(others) {
  const links = Object.entries(others).map(([name, origin]) => {
    const link = document.createElement("a");
    link.href = origin + location.pathname + location.search;
    link.className = "link";
    link.textContent = name;
    return link;
  });
  const list = links.flatMap((link, i) => (i ? [", ", link] : [link]));
  document.getElementById("others").replaceChildren(...(links.length ? ["The same page on other controllers: ", ...list] : []));
}

/** Starts or stops the requests. Events only make them sooner, so a proxy need not forward WebSockets. */
function followVisibility() {
  endEvents?.();
  endEvents = document.hidden ? null : receive("/live", { open: hurry, change: hurry, others: linkTo });
  if (document.hidden) why = "It was in the background, and is being updated.";
  showAge();
  schedule();
}

if ("status" in document.body.dataset) {
  document.addEventListener("visibilitychange", followVisibility);
  // Freeze a submitted form, so that a second click sends the same values even if a refresh comes in between.
  document.addEventListener("submit", (e) => e.target.toggleAttribute("data-own", e.target.method === "post"));
  addEventListener("pageshow", () => document.querySelector("form[data-own]")?.removeAttribute("data-own")); // after Back
  setInterval(showAge, 250);
  followVisibility();
}
