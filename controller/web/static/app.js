// Adds keys, local times and updates to a page. Without JavaScript, each page still shows everything.
import "/static/refresh.js";
import "/static/timeline.js";
import { showAges, showTimes } from "/static/times.js";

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

showTimes(document);
setInterval(() => document.hidden || showAges(), 1000);
