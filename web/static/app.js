// Keeps a page up to date. Without JavaScript, each page still shows everything.
import { receive } from "/static/socket.js";
import { stepThrough } from "/static/timeline.js";

const minPause = 1000; // ms between two requests of the page
const busyShare = 20; // a request that took t ms is followed by a pause of at least 20 t
const maxPause = 10000; // but never by a longer one than this, in ms
const requestLimit = 30000; // ms after which a request has failed, so that the next one can begin
const patience = 3000; // ms without a response before the page reports it

const notice = document.getElementById("connection");

/** Returns by how many ms the time of the cluster, as in a page that has just arrived, is ahead of this machine. */
const leadOf = (page) => Date.parse(page.body.dataset.now) - Date.now() || 0;
let lead = leadOf(document);

/** Shows the times in the time zone of the browser, and ages by the time of the cluster. */
export function showTimes(root = document) {
  const now = Date.now() + lead;
  for (const el of root.querySelectorAll("time[data-show]")) {
    const at = new Date(el.dateTime);
    if (el.dataset.show === "clock") {
      const far = Math.abs(now - at) > 20 * 3600e3;
      el.textContent = at.toLocaleString([], { ...(far && { day: "numeric", month: "short" }), hour: "2-digit", minute: "2-digit", hour12: false });
      el.title = at.toLocaleString();
    } else {
      el.textContent = duration((now - at) / 1000) + (el.dataset.show === "ago" ? " ago" : "");
    }
  }
  for (const el of root.querySelectorAll("text[data-time]")) {
    el.textContent = new Date(el.dataset.time * 1000).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", hour12: false });
  }
}

/** The same rule as duration in render.go. */
function duration(seconds) {
  const s = Math.max(Math.floor(seconds), 0), [min, h, d] = [60, 3600, 86400].map((unit) => Math.floor(s / unit));
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${min} min`;
  if (s < 86400) return min % 60 ? `${h} h ${min % 60} min` : `${h} h`;
  return h % 24 ? `${d} d ${h % 24} h` : `${d} d`;
}

const shown = new Map(); // the HTML of each part as the server sent it
const sent = (el) => el.innerHTML.replace(/(<time[^>]*>)[^<]*/g, "$1"); // ages change without an event

/** Whether the person uses a part, so that it must stay as it is. */
function inUse(part) {
  const active = document.activeElement, selection = getSelection();
  return part.querySelector("details[open]") || part.contains(active) && active.matches("input, select") ||
    !selection.isCollapsed && part.contains(selection.anchorNode);
}

/** What identifies a control in a part that has been replaced. */
const nameOf = (el) => el.getAttribute("href") ?? el.getAttribute("aria-label") ?? el.textContent;

/** Prepares a part that was just added. */
function adopt(part) {
  showTimes(part);
  part.querySelectorAll(".lanes").forEach(stepThrough);
}

/** Replaces the parts of the page that differ from those of a newer one. */
function update(fresh) {
  lead = leadOf(fresh);
  // The parts leave the newer page when they replace others, so its order is read first.
  const previous = new Map([...fresh.querySelectorAll("[data-live]")].map((part) => [part, part.previousElementSibling?.id]));
  for (const old of document.querySelectorAll("[data-live]")) {
    const next = fresh.getElementById(old.id);
    if (inUse(old) || next && shown.get(old.id) === sent(next)) continue;
    const focus = old.contains(document.activeElement) && document.activeElement;
    if (!next) {
      old.remove();
    } else {
      shown.set(old.id, sent(next));
      const scrolled = [...old.querySelectorAll(".scroll")].map((el) => [el.scrollLeft, el.scrollTop]);
      old.replaceWith(next);
      adopt(next);
      next.querySelectorAll(".scroll").forEach((el, i) => el.scrollTo(...(scrolled[i] ?? [0, 0])));
    }
    if (focus) {
      const same = next && [...next.querySelectorAll(focus.localName)].find((el) => nameOf(el) === nameOf(focus));
      const target = same ?? next ?? document.getElementById("main");
      if (!same) target.tabIndex = -1; // a part or the page, so that the next Tab continues there
      target.focus({ preventScroll: true });
    }
  }
  for (const [next, previousID] of previous) { // a part that is new, such as the first problem
    if (document.getElementById(next.id)) continue;
    const before = previousID && document.getElementById(previousID);
    if (before) {
      shown.set(next.id, sent(next));
      before.after(next);
      adopt(next);
    }
  }
}

let loading = false, again = false, failing = 0;

/** Requests this page again. Further calls during a request, or while the page is hidden, lead to one more. */
async function refresh() {
  if (loading || document.hidden) {
    again = true;
    return;
  }
  loading = true;
  again = false;
  const begun = performance.now();
  try {
    const response = await fetch(location.href, { headers: { Accept: "text/html" }, signal: AbortSignal.timeout(requestLimit) });
    if (response.status >= 500) throw response;
    if (response.status === 401) location.reload(); // to the sign-in
    if (response.ok) update(new DOMParser().parseFromString(await response.text(), "text/html"));
    clearTimeout(failing);
    failing = 0;
    notice.hidden = true;
  } catch {
    again = true; // an idle cluster sends no event that would cause another request
    failing ||= setTimeout(() => (notice.hidden = false), patience);
  }
  const took = performance.now() - begun;
  setTimeout(() => {
    loading = false;
    if (again) refresh();
  }, Math.min(Math.max(minPause, busyShare * took), maxPause));
}

/** Adds links to this page on other controllers to the notice, by their names. */
function linkTo(others) {
  const links = Object.entries(others).map(([name, origin]) => {
    const link = document.createElement("a");
    link.href = origin + location.pathname + location.search;
    link.textContent = name;
    return link;
  });
  const list = links.flatMap((link, i) => (i ? [", ", link] : [link]));
  document.getElementById("others").replaceChildren(...(links.length ? ["The same page on other controllers: ", ...list] : []));
}

document.addEventListener("visibilitychange", () => {
  if (!document.hidden && again) refresh();
});

document.addEventListener("keydown", (e) => {
  if (e.key === "Escape") {
    const menu = e.target.closest("details.menu[open]");
    if (menu) {
      menu.open = false;
      menu.querySelector("summary").focus();
    }
  }
  if (e.target.matches("input, select, textarea") || e.ctrlKey || e.metaKey || e.altKey) return;
  if (e.key === "/") {
    e.preventDefault();
    document.querySelector(".search input")?.focus();
  }
});

/** Replaces a picture that has not loaded with the reason, which only a second request can read. */
async function explainPicture(img) {
  const link = img.closest?.("a.picture");
  if (!link) return;
  const reason = document.createElement("p");
  reason.className = "muted closed";
  link.replaceWith(reason);
  try {
    const response = await fetch(img.src);
    reason.textContent = response.ok ? "This picture did not load. It may be damaged, or still being written." :
      new DOMParser().parseFromString(await response.text(), "text/html").querySelector("main p").textContent;
  } catch {
    reason.textContent = "This picture did not load. Try again later.";
  }
}
document.addEventListener("error", (e) => explainPicture(e.target), true);
[...document.images].filter((img) => img.complete && !img.naturalWidth).forEach(explainPicture);

// A menu closes when the person uses something else.
for (const event of ["click", "focusin"]) {
  document.addEventListener(event, (e) => {
    for (const menu of document.querySelectorAll("details.menu[open]")) if (!menu.contains(e.target)) menu.open = false;
  });
}

setInterval(() => document.querySelector("[data-poll]") && refresh(), 5000); // the last lines of an array and the use of GPUs change without events

for (const part of document.querySelectorAll("[data-live]")) shown.set(part.id, sent(part));
adopt(document);
setInterval(showTimes, 10000);
// After a connection, there may have been changes since the page was made. Without one, each attempt requests
// the page, which also works behind a proxy that does not forward WebSockets.
if (document.querySelector("[data-live]")) receive("/live", { change: refresh, open: refresh, lost: refresh, others: linkTo });
if (document.querySelector("[data-output]")) import("/static/output.js");
