// Makes a timeline one stop for the Tab key. The arrow keys go to its devices and periods, of which there can be
// thousands. The text of the one with the focus is shown below, because browsers show titles only for a mouse.

/** Returns the links of a timeline with their places, by lane and from the left. */
function placesIn(timeline) {
  const places = [...timeline.querySelectorAll("a")].map((link) => {
    const { left, top } = (link.querySelector("rect") ?? link).getBoundingClientRect();
    return { link, x: left, lane: top };
  }).sort((a, b) => a.lane - b.lane);
  places.forEach((place, i) => { // a name and its bars differ by their borders
    if (i && place.lane - places[i - 1].lane < 3) place.lane = places[i - 1].lane;
  });
  return places.sort((a, b) => a.lane - b.lane || a.x - b.x);
}

/** Makes one link of a timeline its stop for the Tab key. */
function setStop(timeline, stop) {
  for (const link of timeline.querySelectorAll("a")) {
    const index = link === stop ? "0" : "-1";
    if (link.getAttribute("tabindex") !== index) link.setAttribute("tabindex", index);
  }
}

function setStops() {
  for (const timeline of document.querySelectorAll(".lanes")) {
    setStop(timeline, timeline.querySelector('a[tabindex="0"]') ?? timeline.querySelector("a"));
  }
}

document.addEventListener("focusin", (e) => {
  const timeline = e.target.closest(".lanes");
  if (!timeline) return;
  setStop(timeline, e.target);
  timeline.closest(".timeline").querySelector(".chosen").textContent = e.target.querySelector("title")?.textContent ?? e.target.textContent;
});

document.addEventListener("keydown", (e) => {
  const timeline = e.target.closest(".lanes"), step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -1, ArrowDown: 1 }[e.key];
  if (!timeline || !step) return;
  e.preventDefault();
  const links = placesIn(timeline);
  let at = links.findIndex(({ link }) => link === e.target);
  const { lane, x } = links[at];
  at += step;
  if (e.key === "ArrowUp" || e.key === "ArrowDown") { // the nearest one in the next lane
    while (links[at]?.lane === lane) at += step;
    const apart = (i) => Math.abs(links[i].x - x);
    while (links[at + step] && links[at + step].lane === links[at].lane && apart(at + step) <= apart(at)) at += step;
  }
  links[at]?.link.focus();
});

document.addEventListener("refreshed", setStops);
setStops();
