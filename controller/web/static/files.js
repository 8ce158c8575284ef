// Shows the results on the page of a job or an array. A request can start copies on a host, so there is one for each
// click and each step in the history. A job also has one when its page is first seen, and one when its state changes.
// There is no timer.
import { patchChildren } from "/static/patch.js";
import { exactTime, showTimes } from "/static/times.js";

const panel = document.getElementById("files");
let listed, request; // listed is the address of the panel and the state of the job at the last request
let shown, postponed; // the address of the panel's contents, and their newer copy while a selection holds a part back

// The address of the page says what the panel shows: ?files=j-3&files.path=a stands for /jobs/j-3/results?path=a.
// Parameters stay encoded, because a file's name need not be UTF-8.
const parametersOf = (url) => url.search.slice(1).split("&").filter(Boolean);
const isDefault = (parameter) => parameter.endsWith("=") || parameter === "path=.";
const isOfPanel = (parameter) => /^files[=.]/.test(parameter);

/** Returns the address of this page with a page of results in the panel. */
function pageWith(link) {
  const own = parametersOf(location).filter((parameter) => !isOfPanel(parameter));
  const chosen = parametersOf(link).filter((parameter) => !isDefault(parameter)).map((parameter) => `files.${parameter}`);
  const isWholeList = link.pathname === `${location.pathname}/results` && !chosen.length; // which a job's page shows anyway
  const query = isWholeList ? own : [...own, `files=${link.pathname.split("/")[2]}`, ...chosen];
  return location.pathname + (query.length ? `?${query.join("&")}` : "");
}

/** Returns the page of results that the address chooses, or "". It is never a download, whose HTML a job has written. */
function chosenResults() {
  const id = new URLSearchParams(location.search).get("files") ?? "";
  if (!/^[ja]-\d+$/.test(id)) return "";
  const query = parametersOf(location).filter((parameter) => parameter.startsWith("files.")).map((parameter) => parameter.slice("files.".length));
  return `${id[0] === "j" ? `/jobs/${id}/results` : `/arrays/${id}/pictures`}?${query.join("&")}`;
}

/** Makes the panel match a newer copy, except for a preview with selected text. */
function update(fresh) {
  postponed = patchChildren(panel, fresh.cloneNode(true)) ? null : fresh;
}

/** Shows a page of results in the panel. */
async function show(next) {
  const { signal } = (request = new AbortController());
  panel.hidden = false;
  panel.setAttribute("aria-busy", "true");
  let page;
  try {
    page = new DOMParser().parseFromString(await (await fetch(next, { signal })).text(), "text/html");
  } catch {
    if (signal.aborted) return;
  }
  panel.removeAttribute("aria-busy");
  const fresh = page?.getElementById("files");
  if (!fresh) {
    const notice = document.createElement("p");
    notice.className = "notice warn";
    const reason = page?.querySelector("main p")?.textContent ?? "The controller is not responding.";
    notice.textContent = `The request failed at ${exactTime(Date.now())}; reload the page to try again. ${reason}`;
    panel.querySelector(".notice")?.remove();
    panel.firstElementChild.after(notice);
    return;
  }
  const hadFocus = panel.contains(document.activeElement);
  showTimes(fresh);
  if (next !== shown) panel.replaceChildren();
  shown = next;
  update(fresh);
  if (hadFocus && !panel.contains(document.activeElement)) panel.querySelector(".button").focus();
}

/** Makes the panel follow the address of the page and the state of its job. */
async function showIfChanged() {
  const state = document.getElementById("facts")?.dataset.results;
  const address = chosenResults() || (state ? `${location.pathname}/results` : "");
  if (document.hidden || listed === `${address} ${state}`) return;
  listed = `${address} ${state}`;
  request?.abort();
  if (address) await show(address);
  else if (location.pathname.startsWith("/arrays/")) panel.hidden = true; // an array shows its pictures only on request
}

document.addEventListener("click", (e) => {
  const link = e.target.closest("a[data-files]");
  if (!link || e.ctrlKey || e.metaKey || e.shiftKey) return;
  e.preventDefault();
  const page = pageWith(link);
  if (page !== location.pathname + location.search) history.pushState(null, "", page);
  listed = undefined; // so that Refresh lists again
  showIfChanged();
});
document.addEventListener("selectionchange", () => postponed && update(postponed));
document.addEventListener("refreshed", showIfChanged);
document.addEventListener("visibilitychange", showIfChanged);
addEventListener("popstate", showIfChanged);
const opensPanel = chosenResults() !== "";
await showIfChanged();
if (opensPanel && scrollY === 0) panel.scrollIntoView({ block: "nearest" });
