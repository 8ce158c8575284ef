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

/**
 * Makes a timeline one stop for the Tab key. The arrow keys go to its devices and periods, of which there can be
 * thousands. The text of the one with the focus is shown below, because browsers show titles only for a mouse.
 */
export function stepThrough(timeline) {
  const text = timeline.closest(".timeline").querySelector(".chosen");
  let stop = timeline.querySelector("a");
  for (const link of timeline.querySelectorAll("a")) link.setAttribute("tabindex", link === stop ? "0" : "-1");
  timeline.addEventListener("focusin", (e) => {
    stop.setAttribute("tabindex", "-1");
    stop = e.target;
    stop.setAttribute("tabindex", "0");
    text.textContent = stop.querySelector("title")?.textContent ?? stop.textContent;
  });
  timeline.addEventListener("keydown", (e) => {
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -1, ArrowDown: 1 }[e.key];
    if (!step) return;
    e.preventDefault();
    const links = placesIn(timeline);
    let at = links.findIndex(({ link }) => link === stop);
    const { lane, x } = links[at];
    at += step;
    if (e.key === "ArrowUp" || e.key === "ArrowDown") { // the nearest one in the next lane
      while (links[at]?.lane === lane) at += step;
      const apart = (i) => Math.abs(links[i].x - x);
      while (links[at + step] && links[at + step].lane === links[at].lane && apart(at + step) <= apart(at)) at += step;
    }
    links[at]?.link.focus();
  });
}
