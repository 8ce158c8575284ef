// Shows the output of a job as it arrives. The server sends HTML that it has made from the bytes of the job:
// lines that are complete, and the last ones, which a program can still change.
//
// A connection begins by replacing the text with the last lines. The log therefore disconnects, and shows when it
// paused, while the person scrolls back or selects text.

import { hasSelection } from "/static/patch.js";
import { maxAge } from "/static/refresh.js";
import { receive } from "/static/socket.js";
import { exactTime } from "/static/times.js";

const maxLines = 5000; // in the page; older ones are in the download

/** Keeps the panel of one host up to date, until it leaves the page. */
function follow(panel) {
  const output = panel.querySelector(".output"), state = panel.querySelector("[role=status]"), following = panel.querySelector("input");
  const cut = panel.querySelector(".cut-log"), done = document.createElement("div"), last = document.createElement("div");
  const removal = new AbortController(), { signal } = removal, timer = setInterval(update, 500);
  let heardAt = performance.timeOrigin, connected = false, ending = "", replaces = false, disconnect;

  function show(part) {
    if (replaces) {
      output.replaceChildren(done, last);
      done.replaceChildren();
      done.lines = 0;
      replaces = false;
    }
    if (part.done) {
      const lines = document.createElement("div");
      lines.innerHTML = part.done;
      done.append(lines);
      done.lines += lines.size = part.done.split("\n").length - 1;
      while (done.lines > maxLines && done.childElementCount > 1) {
        done.lines -= done.firstElementChild.size;
        done.firstElementChild.remove();
        part.cut = true;
      }
    }
    if (part.cut) cut.hidden = false;
    last.innerHTML = part.screen;
    output.scrollTop = output.scrollHeight;
  }

  function heard() {
    heardAt = Date.now();
    connected = true;
  }

  const on = {
    begin() {
      replaces = true;
    },
    output(part) {
      heard();
      if (replaces) cut.hidden = true;
      show(part);
      update();
    },
    alive: heard,
    end(text) {
      ending = text;
      update();
    },
    lost() {
      connected = false;
    },
  };

  function stateText() {
    if (ending || !("started" in panel.dataset)) return ending;
    if (!following.checked) return `paused since ${exactTime(heardAt)}`;
    if (Date.now() - heardAt > maxAge) return `no connection since ${exactTime(heardAt)}`;
    if ("unreachable" in panel.dataset) return "not live"; // the page says since when, and why
    return connected ? "live" : "connecting";
  }

  /** Opens or closes the connection as needed, and shows its state. */
  function update() {
    const wanted = "started" in panel.dataset && !ending && following.checked && !document.hidden && panel.isConnected;
    if (wanted) {
      disconnect ??= receive(panel.dataset.output, on);
    } else {
      disconnect?.();
      disconnect = null;
      connected = false;
    }
    if (state.textContent !== stateText()) state.textContent = stateText();
    if (!panel.isConnected) {
      clearInterval(timer);
      removal.abort();
    }
  }

  output.addEventListener("scroll", () => {
    following.checked = output.scrollTop + output.clientHeight >= output.scrollHeight - 40 && !hasSelection(output);
    update();
  });
  document.addEventListener("selectionchange", () => {
    if (hasSelection(output)) following.checked = false;
    update();
  }, { signal });
  following.addEventListener("change", () => {
    if (following.checked && hasSelection(output)) getSelection().removeAllRanges();
    if (following.checked) output.scrollTop = output.scrollHeight;
    update();
  });
  for (const event of ["visibilitychange", "refreshed"]) document.addEventListener(event, update, { signal });
  output.scrollTop = output.scrollHeight;
  update();
}

const followed = new WeakSet();

function followNew() {
  for (const panel of document.querySelectorAll("[data-output]")) {
    if (!followed.has(panel)) follow(panel);
    followed.add(panel);
  }
}

document.addEventListener("refreshed", followNew);
followNew();
