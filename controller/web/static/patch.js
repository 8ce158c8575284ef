// Changes the page in place to match a newer copy. Nodes that stay keep their scroll position, selection, focus and
// typed input. An element with data-own belongs to another script, and only its presence is updated.

/** The attributes that the person or another script sets. */
const personal = new Set(["open", "tabindex"]);

/** Whether some of the selected text is inside a node. */
export function hasSelection(node) {
  const selection = getSelection();
  return !selection.isCollapsed && selection.containsNode(node, true);
}

const isScrolled = (node) => [...node.querySelectorAll?.("pre") ?? []].some((text) => text.scrollTop > 0);
const inUse = (node) => node.contains(document.activeElement) || hasSelection(node) || isScrolled(node);
const follows = (node, other) => other?.compareDocumentPosition(node) & Node.DOCUMENT_POSITION_FOLLOWING;

/**
 * Identifies a node among its siblings. Rows, links and controls are identified by their target, so that an open menu
 * or a focused button never begins to act on something else. Lines with the same target differ in data-key.
 */
function keyOf(node) {
  if (node.nodeType !== Node.ELEMENT_NODE) return node.nodeName;
  if (node.id) return `#${node.id}`;
  if (node.dataset.key) return node.dataset.key;
  const named = node.matches("details") ? node.querySelector("form") :
    node.matches("tr, li, section, figure") ? node.querySelector("a, form") : node;
  const target = ["href", "action", "src", "name"].map((name) => named?.getAttribute(name));
  return [node.localName, node.matches("option") ? node.value : "", ...target].join(" ");
}

/** Returns the old node for each new one that has a counterpart. Among nodes with one key, equal ones pair first. */
function pair(olds, nexts) {
  const unpaired = new Map(), pairs = new Map();
  for (const old of olds) {
    const key = keyOf(old);
    unpaired.get(key)?.push(old) ?? unpaired.set(key, [old]);
  }
  for (const fits of [(old, next) => next.hasChildNodes() && old.isEqualNode(next), () => true]) {
    for (const next of nexts.filter((node) => !pairs.has(node))) {
      const candidates = unpaired.get(keyOf(next)) ?? [], at = candidates.findIndex((old) => fits(old, next));
      if (at >= 0) pairs.set(next, candidates.splice(at, 1)[0]);
    }
  }
  return pairs;
}

/** Replaces only the characters that differ, so that a selection of the others survives. */
export function setText(node, text) {
  const old = node.data, shorter = Math.min(old.length, text.length);
  if (old === text) return;
  let start = 0, end = 0;
  while (start < shorter && old[start] === text[start]) start++;
  while (start + end < shorter && old.at(-1 - end) === text.at(-1 - end)) end++;
  node.replaceData(start, old.length - start - end, text.slice(start, text.length - end));
}

function patchAttributes(old, next) {
  for (const name of new Set([...old.getAttributeNames(), ...next.getAttributeNames()])) {
    const value = next.getAttribute(name);
    if (personal.has(name) || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
}

const edited = new WeakSet(); // forms
document.addEventListener("input", (e) => e.target.form && edited.add(e.target.form));

/**
 * Whether a node stays although the newer page lacks it. Without its chosen option, a form would choose another one.
 * A page without a leader omits its forms, but an election is over before the person has finished typing.
 */
function holdsInput(node) {
  const leaderless = document.getElementById("stale").hasChildNodes();
  return node.selected || leaderless && (edited.has(node) || node.open);
}

/** Makes the children of old match those of next. It returns false if a part was skipped; see patch. */
export function patchChildren(old, next) {
  const nexts = [...next.childNodes], pairs = pair(old.childNodes, nexts), kept = new Set(pairs.values());
  let whole = true;
  for (const child of [...old.childNodes].filter((node) => !kept.has(node) && !holdsInput(node))) {
    if (old.id === "previews" && hasSelection(child)) whole = false; // newer files have taken its place
    else child.remove();
  }
  let place = old.firstChild;
  for (const child of nexts) {
    const node = pairs.get(child) ?? child;
    // Moving a node would take its focus, selection and scroll position, so the others move around it.
    if (node === place || node !== child && inUse(node) && follows(node, place)) place = node.nextSibling;
    else old.insertBefore(node, place);
    if (node !== child) whole = patch(node, child) && whole;
  }
  return whole;
}

/** Makes old match next, and takes nodes from next. It returns false if it skipped a log with selected text. */
export function patch(old, next) {
  if (old.isEqualNode(next)) return true;
  if (old.nodeType !== Node.ELEMENT_NODE) {
    setText(old, next.data);
    return true;
  }
  if (old.hasAttribute("data-own")) return true;
  if (old.matches("pre") && hasSelection(old)) return false; // new lines would push the selected ones out
  patchAttributes(old, next);
  return patchChildren(old, next);
}
