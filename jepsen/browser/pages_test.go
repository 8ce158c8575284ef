package browser

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/accessibility"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// smallLab has 14 GPUs, which are in use, and a queue.
func smallLab(t *testing.T) *lab {
	return newLab(t, []labHost{{"lyra", 2, h200, 143771}, {"nova", 8, h200, 143771}, {"vega", 4, h200, 143771}}, 26*time.Hour, 170, 100*time.Minute)
}

// TestEveryPageIsReadable checks each page of a realistic day. With -screenshots, it also writes the
// picture of the README.
func TestEveryPageIsReadable(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	l := dayLab(t)
	b := open(t, l.serve(t))
	b.readsAll("", l.dayPaths(t))
	if *screenshots != "" && chosen("dashboard") {
		b.do(colours("light"), chromedp.Navigate(b.origin+"/"), chromedp.WaitVisible("main"))
		// The picture omits two lists, so that the timeline fits into it.
		b.do(chromedp.Evaluate[chromedp.Void](`for (const id of ["mine", "arrays"]) document.getElementById(id).hidden = true`))
		height := evaluate[int64](b, `Math.ceil(document.getElementById("timeline").getBoundingClientRect().bottom) + 16`)
		b.do(chromedp.EmulateViewport(1280, height))
		b.picture("dashboard", chromedp.CaptureScreenshot(), smaller)
	}
}

func TestAlertsAreReadable(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	l := smallLab(t)
	l.down = "c3"
	l.alarms = []wire.Alarm{{
		Code: wire.AlarmHostDisk, Since: time.Now(), Host: "vega", Hosts: "vega", Headline: "vega's disk is full", Command: "rc describe vega",
		Message: "vega's disk is full, so jobs with files cannot start. ann's volumes use 564 of 602 MB",
	}, {
		Code: wire.AlarmBackup, Since: time.Now(), Headline: "controller c1 cannot write backups",
		Message: "controller c1 cannot write backups: mkdir /mnt/storage/infrastructure/backups/resource-controller/production: read-only file system",
	}}
	for _, device := range []string{"nova:gpu2", "nova:gpu3"} {
		l.must(t, &command.DeviceFault{Device: device, Detail: "XID 48: double-bit ECC error"})
	}
	l.must(t, &command.DeviceFault{Device: "vega:gpu0", Detail: "XID 79: the GPU has fallen off the bus"})
	b := open(t, l.serve(t))
	b.readsAll("alerts-", map[string]string{"overview": "/", "cluster": "/cluster"})
	b.do(chromedp.Navigate(b.origin + "/"))
	for _, text := range []string{"Controller c3 is unreachable", "rc raft remove c3", "nova:gpu3 are out of service"} {
		b.waits("an alert", "#needs", text)
	}
	b.do(chromedp.EmulateViewport(375, 667))
	if *screenshots != "" {
		b.picture("alerts-phone", chromedp.FullScreenshot(100), nil)
	}
	if faults := evaluate[[]string](b, badLayout); len(faults) > 0 {
		t.Errorf("at 375 pixels: %q", faults)
	}
}

// picture writes a picture to the folder for screenshots.
func (b *tab) picture(name string, take chromedp.Action[[]byte], change func(raw []byte) ([]byte, error)) {
	b.Helper()
	raw, err := chromedp.Run(b.ctx, take)
	if err == nil && change != nil {
		raw, err = change(raw)
	}
	if err = errors.Join(err, os.MkdirAll(*screenshots, 0o755), os.WriteFile(filepath.Join(*screenshots, name+".png"), raw, 0o644)); err != nil {
		b.Fatal(err)
	}
}

// smaller reduces a picture to its 256 most frequent colours.
func smaller(raw []byte) ([]byte, error) {
	whole, err := png.Decode(bytes.NewReader(raw))
	if err != nil {
		return nil, err
	}
	pixels := map[color.Color]int{}
	for y := range whole.Bounds().Dy() {
		for x := range whole.Bounds().Dx() {
			pixels[whole.At(x, y)]++
		}
	}
	colours := slices.SortedFunc(maps.Keys(pixels), func(a, b color.Color) int { return pixels[b] - pixels[a] })
	small := image.NewPaletted(whole.Bounds(), colours[:min(len(colours), 256)])
	draw.Draw(small, small.Rect, whole, image.Point{}, draw.Src)
	var out bytes.Buffer
	err = (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small)
	return out.Bytes(), err
}

// outlineFaults checks what a screen reader receives.
func (b *tab) outlineFaults() (faults []string) {
	b.Helper()
	tree, err := chromedp.Call(b.ctx, accessibility.GetFullAXTree, accessibility.GetFullAXTreeParams{})
	if err != nil {
		b.Fatal(err)
	}
	text := func(v *accessibility.Value) string {
		if v == nil {
			return ""
		}
		return strings.Trim(string(v.Value), `"`)
	}
	count, level := map[string]int{}, 0
	for _, n := range tree.Nodes {
		role, name := text(n.Role), text(n.Name)
		if n.Ignored {
			continue
		}
		count[role]++
		switch role {
		case "link", "button", "textbox", "searchbox", "combobox", "checkbox", "spinbutton", "progressbar", "DisclosureTriangle":
			if name == "" {
				faults = append(faults, fmt.Sprintf("a %s has no name", role))
			}
		case "heading":
			for _, p := range n.Properties {
				if p.Name == "level" {
					next := int(text(p.Value)[0] - '0')
					if next > level+1 {
						faults = append(faults, fmt.Sprintf("heading %q has level %d after %d", name, next, level))
					}
					if level = next; next == 1 {
						count["h1"]++
					}
				}
			}
		}
	}
	for _, once := range []string{"main", "banner", "navigation", "h1"} {
		if count[once] != 1 {
			faults = append(faults, fmt.Sprintf("%d of %s", count[once], once))
		}
	}
	return faults
}

// focused describes the element with the focus.
func (b *tab) focused() string {
	b.Helper()
	return evaluate[string](b, `(() => { const e = document.activeElement; return e.localName + " " + (e.getAttribute("href") ?? e.id) })()`)
}

// TestTheKeyboardIsEnough uses the overview with the keyboard while it changes.
func TestTheKeyboardIsEnough(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	l := smallLab(t)
	b := open(t, l.serve(t))
	b.do(chromedp.Navigate(b.origin+"/"), chromedp.WaitVisible("main"))
	var stops []string
	for range 200 {
		b.do(chromedp.KeyEvent(kb.Tab))
		stop := b.focused()
		if strings.HasPrefix(stop, "body") || len(stops) > 0 && stop == stops[0] {
			break
		}
		stops = append(stops, stop)
	}
	if len(stops) == 0 || stops[0] != "a #main" {
		t.Errorf("the first stop is not the link to the content: %q", stops)
	}
	if n := len(slices.DeleteFunc(slices.Clone(stops), func(s string) bool { return !strings.HasPrefix(s, "a /devices/") && !strings.HasPrefix(s, "a /hosts/") })); n > 8 {
		t.Errorf("the devices of the timeline are %d stops: %q", n, stops)
	}

	b.do(chromedp.Focus(`.timeline .scroll a`), chromedp.KeyEvent(kb.ArrowDown), chromedp.KeyEvent(kb.ArrowRight))
	if got := b.focused(); !strings.HasPrefix(got, "a /jobs/") {
		t.Errorf("the arrow keys lead to %q", got)
	}
	b.waits("the description of the job", ".timeline .chosen", "j-")

	// The focus stays on a link while its part of the page is replaced, and near it after the link is gone.
	var jobs []*model.Job
	for j := range l.machine.View().Queued() {
		jobs = append(jobs, j)
	}
	link := fmt.Sprintf(`#queue a[href="/jobs/%s"]`, jobs[1].ID())
	b.do(chromedp.Focus(link))
	l.must(t, &command.JobKill{Job: jobs[0].Number, By: jobs[0].Submitter})
	b.waitsFor("the first job has left the queue", fmt.Sprintf(`!document.querySelector('#queue a[href="/jobs/%s"]')`, jobs[0].ID()))
	if got := b.focused(); got != "a /jobs/"+jobs[1].ID() {
		t.Errorf("after a change, the focus is on %q", got)
	}
	l.must(t, &command.JobKill{Job: jobs[1].Number, By: jobs[1].Submitter})
	b.waitsFor("the second job has left the queue", fmt.Sprintf(`!document.querySelector('%s')`, link))
	if got := b.focused(); got != "section queue" {
		t.Errorf("after the end of the job, the focus is on %q", got)
	}
}

// TestManyTabsStayLive: a browser opens only six HTTP connections to a host, over all tabs.
func TestManyTabsStayLive(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	l := smallLab(t)
	first := open(t, l.serve(t))
	tabs := []*tab{first}
	var jobs []*model.Job
	for _, j := range l.machine.View().Active() {
		if j.Kind != model.KindHold && j.State == model.JobRunning && len(jobs) < 8 {
			jobs = append(jobs, j)
		}
	}
	for i, j := range jobs {
		if i > 0 {
			tabs = append(tabs, first.another())
		}
		tabs[i].do(chromedp.Navigate(first.origin+"/jobs/"+j.ID()), chromedp.WaitVisible("main"))
		tabs[i].waits("live output", "#output-state", "live")
	}
	if len(tabs) != 8 {
		t.Fatalf("%d jobs", len(tabs))
	}
	last := first.another()
	last.do(chromedp.Navigate(first.origin+"/"), chromedp.WaitVisible("#summary"))
}

// colours selects the light or the dark colours.
func colours(scheme string) chromedp.Action[chromedp.Void] {
	return func(ctx context.Context, t *chromedp.Target) (none chromedp.Void, err error) {
		_, err = cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return none, err
	}
}

// lowContrast lists the texts whose contrast with the background is below 4.5, or 3 for large ones. In a drawing,
// the background is what was drawn before at the same place.
const lowContrast = `(() => {
	const parse = (c) => { const [r, g, b, a = 1] = (c.match(/[\d.]+/g) ?? [0, 0, 0, 0]).map(Number), k = c.startsWith("color(") ? 255 : 1; return [k * r, k * g, k * b, a]; };
	const over = (top, under) => [0, 1, 2].map((i) => top[i] * top[3] + under[i] * (1 - top[3])).concat(1);
	const light = ([r, g, b]) => { const [x, y, z] = [r, g, b].map((v) => (v /= 255) <= 0.03928 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4); return 0.2126 * x + 0.7152 * y + 0.0722 * z; };
	const behind = (e) => e ? over(parse(getComputedStyle(e).backgroundColor), behind(e.parentElement)) : [255, 255, 255, 1];
	const drawnBehind = (text) => {
		const svg = text.closest("svg"), box = text.getBoundingClientRect(), x = box.left + box.width / 2, y = box.top + box.height / 2;
		let colour = behind(svg.parentElement);
		for (const shape of svg.querySelectorAll("rect")) {
			const at = shape.getBoundingClientRect(), style = getComputedStyle(shape);
			if (!style.fill.startsWith("rgb") || x < at.left || x > at.right || y < at.top || y > at.bottom || shape.compareDocumentPosition(text) & 2) continue;
			const fill = parse(style.fill);
			colour = over([...fill.slice(0, 3), fill[3] * style.opacity], colour);
		}
		return colour;
	};
	const pale = [];
	const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
	while (texts.nextNode()) {
		const e = texts.currentNode.parentElement, style = getComputedStyle(e), drawn = e.closest("svg");
		if (!texts.currentNode.data.trim() || e.closest("title, script, option, .skip") || !e.checkVisibility()) continue;
		const under = drawn ? drawnBehind(e) : behind(e);
		const [a, b] = [light(over(parse(drawn ? style.fill : style.color), under)), light(under)].sort((x, y) => y - x);
		const ratio = (a + 0.05) / (b + 0.05), large = parseFloat(style.fontSize) >= 24 || parseFloat(style.fontSize) >= 18.6 && style.fontWeight >= 700;
		if (ratio < (large ? 3 : 4.5)) pale.push("contrast of " + ratio.toFixed(1) + ": " + texts.currentNode.data.trim().slice(0, 40));
	}
	return pale;
})()`

// withoutKeyboard lists the controls that the Tab key does not reach, or that look the same with the focus. In a drawing,
// the arrow keys lead from one link to the next.
const withoutKeyboard = `(() => {
	const faults = [], look = (e) => { const s = getComputedStyle(e); return [s.outlineStyle, s.outlineWidth, s.boxShadow, s.stroke, s.strokeWidth].join(); };
	for (const e of document.querySelectorAll("a[href], button, input, select, textarea, summary, [onclick], [role=button]")) {
		if (!e.checkVisibility() || e.disabled || e.type === "hidden") continue;
		const name = e.localName + " " + (e.getAttribute("href") ?? e.textContent.trim()).slice(0, 40);
		if (e.tabIndex < 0) {
			if (!e.closest(".lanes, svg:not(.lanes *)")?.querySelector("a[tabindex='0'], a:not([tabindex])")) faults.push("Tab does not reach " + name);
			continue;
		}
		const before = look(e);
		e.focus({focusVisible: true});
		if (document.activeElement !== e) faults.push("no focus for " + name);
		else if (look(e) === before) faults.push("the focus is not visible on " + name);
		e.blur();
	}
	return faults;
})()`
