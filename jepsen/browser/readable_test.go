package browser

import (
	"maps"
	"slices"
	"strings"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// chosen reports whether the flag -pages includes a page.
func chosen(name string) bool {
	return *onlyPages == "" || slices.Contains(strings.Split(*onlyPages, ","), name)
}

// readsAll opens pages, given by name, and checks that each is readable.
func (b *tab) readsAll(prefix string, paths map[string]string) {
	b.Helper()
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		if !chosen(prefix + name) {
			continue
		}
		b.do(chromedp.Navigate(b.origin+paths[name]), chromedp.WaitVisible("main"))
		if name == "job" {
			b.waits("the output", "#output", "epoch 13")
		}
		if name == "job-16" {
			b.waits("the output of the second host", "#output-state-1", "live")
		}
		b.readable(prefix + name)
	}
}

// readable checks the current page 390 pixels wide, dark and light, and leaves it light and wide. It checks
// the layout, contrast, headings, landmarks and names, and that the keyboard reaches every control.
func (b *tab) readable(name string) {
	b.Helper()
	if _, err := chromedp.Call(b.ctx, emulation.SetFocusEmulationEnabled, emulation.SetFocusEmulationEnabledParams{Enabled: true}); err != nil {
		b.Fatal(err)
	}
	// After a redirect by the page, its text can be there before its style sheet.
	b.waitsFor("the style sheet", `document.readyState === "complete"`)
	report := func(view string, faults []string) {
		b.Helper()
		if len(faults) > 0 {
			b.Errorf("%s, %s, has %d faults:\n%s", name, view, len(faults), strings.Join(faults[:min(len(faults), 8)], "\n"))
		}
	}
	for _, view := range []struct {
		name, scheme string
		width        int64
		checks       []string
	}{
		{"narrow", "light", 390, []string{badLayout}},
		{"dark", "dark", 1280, []string{lowContrast}},
		{"light", "light", 1280, []string{badLayout, lowContrast}},
	} {
		b.do(colours(view.scheme), chromedp.EmulateViewport(view.width, 900))
		if *screenshots != "" {
			b.picture(name+"-"+view.name, chromedp.FullScreenshot(100), nil)
		}
		for _, check := range view.checks {
			report(view.name, evaluate[[]string](b, check))
		}
	}
	report("with the keyboard or a screen reader", append(b.outlineFaults(), evaluate[[]string](b, withoutKeyboard)...))
}

// badLayout lists what makes a page hard to read: it scrolls sideways, a menu leaves the screen, or a text is
// smaller than 11 pixels, lies on another one, or leaves its panel or its bar. The parts of a text that its
// container hides do not count.
const badLayout = `(() => {
	const faults = [], boxes = [], width = document.documentElement.clientWidth;
	if (document.documentElement.scrollWidth > width) faults.push("the page is " + document.documentElement.scrollWidth + " pixels wide");
	const shown = new Map([[null, {left: -Infinity, right: Infinity, top: -Infinity, bottom: Infinity}]]);
	const both = (a, b) => ({left: Math.max(a.left, b.left), right: Math.min(a.right, b.right), top: Math.max(a.top, b.top), bottom: Math.min(a.bottom, b.bottom)});
	const shownOf = (e) => {
		if (!shown.has(e)) {
			const style = getComputedStyle(e), outer = shownOf(e.parentElement);
			shown.set(e, style.clipPath === "inset(50%)" ? {left: 0, right: 0, top: 0, bottom: 0} : style.overflowX === "visible" ? outer : both(outer, e.getBoundingClientRect()));
		}
		return shown.get(e);
	};
	const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), range = new Range();
	while (texts.nextNode()) {
		const node = texts.currentNode, e = node.parentElement, text = JSON.stringify(node.data.trim().slice(0, 40));
		if (text === '""' || e.closest("title, script, option, .skip") || !e.checkVisibility({visibilityProperty: true})) continue;
		range.selectNode(node);
		const lines = [...range.getClientRects()].map((r) => both(r, shownOf(e))).filter((r) => r.right - r.left > 1 && r.bottom - r.top > 1);
		if (!lines.length) continue;
		const size = parseFloat(getComputedStyle(e).fontSize) * Math.min(e.getScreenCTM?.().a ?? 1, e.getScreenCTM?.().d ?? 1);
		if (size < 10.99) faults.push(text + " is " + size.toFixed(1) + " pixels high");
		const frame = e.matches("text.in") ? [...e.parentElement.querySelectorAll("rect")].at(-1) : e.closest(".panel");
		if (frame && lines.some((r) => r.right > frame.getBoundingClientRect().right + 1)) faults.push(text + " leaves its " + frame.localName);
		boxes.push(...lines.map((r) => ({...r, node, text})));
	}
	boxes.sort((a, b) => a.top - b.top).forEach((a, i) => {
		for (let k = i + 1; boxes[k]?.top < a.bottom - 3; k++) {
			const common = both(a, boxes[k]);
			if (a.node !== boxes[k].node && common.right - common.left > 1.5) faults.push(a.text + " overlaps " + boxes[k].text);
		}
	});
	for (const menu of [...document.querySelectorAll("details.menu")].slice(0, 20)) {
		menu.open = true;
		const form = menu.querySelector("form"), at = form.getBoundingClientRect();
		if (at.left < 0 || at.right > width || form.scrollWidth > form.clientWidth) faults.push("the menu " + menu.querySelector("summary").textContent + " is cut off");
		menu.open = false;
	}
	return faults;
})()`
