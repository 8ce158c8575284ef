// Shows times in the time zone of the browser, and computes ages from the cluster's clock.
import { setText } from "/static/patch.js";

let lead = 0; // ms by which the time of the cluster is ahead of this machine

/** Takes the time of the cluster from a page that has just arrived. */
export function setClock(page) {
  lead = Date.parse(page.body.dataset.now) - Date.now() || 0;
}
setClock(document);

/** Returns a time of this machine, with seconds, and with the day unless it is recent. */
export function exactTime(at) {
  return new Date(at).toLocaleString([], { ...dayUnlessRecent(Date.now() - at), ...timeOfDay, second: "2-digit" });
}

const timeOfDay = { hour: "2-digit", minute: "2-digit", hour12: false };
const dayUnlessRecent = (age) => (Math.abs(age) > 20 * 3600e3 ? { day: "numeric", month: "short" } : {});

/** Updates the ages below root. */
export function showAges(root = document) {
  for (const el of root.querySelectorAll("time[data-show=ago], time[data-show=since]")) {
    const age = duration((Date.now() + lead - new Date(el.dateTime)) / 1000);
    setText(el.firstChild, el.dataset.show === "ago" ? `${age} ago` : age);
  }
}

/** Converts the times and ages below root, as the server has sent them. */
export function showTimes(root) {
  showAges(root);
  for (const el of root.querySelectorAll("time[data-show=clock]")) {
    const at = new Date(el.dateTime);
    el.textContent = at.toLocaleString([], { ...dayUnlessRecent(Date.now() + lead - at), ...timeOfDay });
    el.title = at.toLocaleString();
  }
  for (const el of root.querySelectorAll("text[data-time]")) {
    el.textContent = new Date(el.dataset.time * 1000).toLocaleTimeString([], timeOfDay);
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
