package browser

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"rcd/fsm/command"
	"rcd/internal/testing/await"
	"rcd/model"
)

// runf runs formatted statements in the page.
func (b *tab) runf(format string, args ...any) {
	b.Helper()
	b.run("(() => {" + fmt.Sprintf(format, args...) + "})()")
}

// hide makes the page believe that its tab is in the background, or no longer. A headless browser shows all tabs.
func (b *tab) hide(hidden bool) {
	b.Helper()
	b.runf(`Object.defineProperty(document, "hidden", { value: %t, configurable: true });
		document.dispatchEvent(new Event("visibilitychange"))`, hidden)
}

// advanceClock lets time pass for the page, without running its timers.
func (b *tab) advanceClock(d time.Duration) {
	b.Helper()
	b.runf(`const now = Date.now; Date.now = () => now() + %d`, d.Milliseconds())
}

// awaitsRefresh waits until the page has applied another response.
func (b *tab) awaitsRefresh() {
	b.Helper()
	b.runf(`window.refreshed = false; document.addEventListener("refreshed", () => (window.refreshed = true), { once: true })`)
	b.waitsFor("a refresh", `window.refreshed`)
}

// holds checks that an expression is true in the page.
func (b *tab) holds(what, expression string) {
	b.Helper()
	if !evaluate[bool](b, expression) {
		b.Errorf("%s: false: %s", what, expression)
	}
}

func TestARefreshKeepsWhatThePersonIsDoing(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	l := emptyLab(t, []labHost{{"nova", 60, h200, 143771}, {"vega", 60, h200, 143771}}, time.Hour)
	l.runtime = func(*model.Job) time.Duration { return time.Hour }
	for range 5 {
		l.must(t, &command.JobEnqueue{Jobs: []model.JobSpec{{Submitter: "bob", Pinned: "nova:gpu0", Command: programs[0]}}})
	}
	l.startPlaced(t)
	for _, device := range []string{"nova:gpu2", "vega:gpu0"} {
		l.must(t, &command.DeviceFault{Device: device, Detail: "XID 79"})
	}
	queued := slices.Collect(l.machine.View().Queued())
	b := open(t, l.serve(t))
	b.do(chromedp.EmulateViewport(1280, 500), chromedp.Navigate(b.origin+"/"), chromedp.SendKeys(".search input", "half a wo"))
	b.waits("the queue", "#queue", queued[1].ID())
	const menu, link = `#needs details:has(form[action*="vega"])`, `#queue a[href="/jobs/%s"]`
	b.click(menu + " summary")
	b.runf(`window.menu = document.querySelector(%q); window.link = document.querySelector(%q); window.lanes = document.querySelector(".timeline .scroll");
		getSelection().selectAllChildren(link); lanes.scrollTop = 30; scrollTo(0, 60)`, menu, fmt.Sprintf(link, queued[1].ID()))

	// The rows above the menu and the selection disappear, so both would change their place in a list.
	l.must(t, &command.JobKill{Job: queued[0].Number, By: queued[0].Submitter})
	l.must(t, &command.DeviceClear{Device: "nova:gpu2"})
	b.waitsFor("both changes, in the panels that are in use", fmt.Sprintf(
		`!document.querySelector(%q) && !document.getElementById("needs").textContent.includes("nova:gpu2")`, fmt.Sprintf(link, queued[0].ID())))
	b.holds("the open menu", fmt.Sprintf(`menu.open && menu === document.querySelector(%q)`, menu))
	b.holds("the selection", fmt.Sprintf(`getSelection().toString() === %q`, queued[1].ID()))
	b.holds("the typed text", `document.querySelector(".search input").value === "half a wo"`)
	b.holds("the scrolled panel", `document.querySelector(".timeline .scroll").scrollTop === 30`)
	b.holds("the scrolled page", `scrollY === 60`)

	// An open menu must not pass to the next subject.
	l.must(t, &command.DeviceFault{Device: "nova:gpu3", Detail: "XID 79"})
	l.must(t, &command.DeviceClear{Device: "vega:gpu0"})
	b.waitsFor("the alert of another device", `(({ textContent: text }) => text.includes("nova:gpu3") && !text.includes("vega:gpu0"))(document.getElementById("needs") ?? document.head)`)
	b.holds("no open menu", `!document.querySelector("details[open]")`)
}

func TestARefreshKeepsTheChosenDevice(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	l := emptyLab(t, []labHost{{"nova", 3, h200, 143771}}, time.Hour)
	b := open(t, l.serve(t))
	b.do(chromedp.Navigate(b.origin+"/holds/new"), chromedp.SendKeys(`[name="reason"]`, "debugging"))
	b.runf(`document.querySelector("select").value = "nova:gpu1"`)
	for _, device := range []string{"nova:gpu1", "nova:gpu0"} {
		l.must(t, &command.DeviceFault{Device: device, Detail: "XID 79"})
	}
	b.waitsFor("the shorter list", `!document.querySelector("select").textContent.includes("gpu0")`)
	b.holds("the form", `document.querySelector("select").value === "nova:gpu1" && document.querySelector('[name="reason"]').value === "debugging"`)
}

func TestAHiddenTabSendsNothingAndSaysSoWhenItReturns(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	l := emptyLab(t, []labHost{{"nova", 1, h200, 143771}}, time.Hour)
	l.must(t, &command.JobEnqueue{Jobs: slices.Repeat([]model.JobSpec{{Submitter: "ann", Selector: "vram", Command: []string{"true"}}}, 2)})
	l.runtime, l.fails = func(*model.Job) time.Duration { return labStep }, func(*model.Job) bool { return false }
	l.startPlaced(t)
	running := open(t, l.serve(t))
	queued := running.another()
	running.do(chromedp.Navigate(running.origin + "/jobs/j-1"))
	running.waits("the log", "#output-state", "live")
	queued.do(chromedp.Navigate(queued.origin + "/jobs/j-2"))
	queued.waits("the queued job", "#output", "The job has not started.")
	running.hide(true)
	queued.hide(true)
	if !(await.Poll{}).Until(func() bool { return l.open.Load() == 0 }) {
		t.Fatalf("hidden tabs keep %d connections", l.open.Load())
	}

	before := l.requests.Load()
	l.step(t, func() {})
	l.must(t, &command.JobKill{Job: 2, By: "ann"})
	l.must(t, &command.JobFinish{Host: "nova", Instance: "i-nova", Outcome: model.Outcome{
		JobRef: model.JobRef{Job: 2, Lease: l.machine.View().Job(2).Lease}, End: model.EndKilled, OutputKnown: true, OutputLength: uint64(len(trainingLog)),
	}})
	time.Sleep(6 * time.Second) // longer than a visible page waits between requests
	if sent := l.requests.Load() - before; sent != 0 {
		t.Errorf("hidden tabs have sent %d requests", sent)
	}

	queued.advanceClock(time.Minute)
	queued.holds("the notice before the response", `(() => {
		Object.defineProperty(document, "hidden", { value: false });
		document.dispatchEvent(new Event("visibilitychange"));
		const notice = document.getElementById("connection");
		return !notice.hidden && /not been updated since \d.* in the background/.test(notice.textContent) })()`)
	queued.waits("the end of the job", "#job .state", "killed")
	queued.waits("its log", "#output", "epoch 12")
	queued.waitsFor("the end of the notice", `document.getElementById("connection").hidden`)
}

func TestALogStandsStillWhileItsTextIsSelected(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	l := smallLab(t)
	b := open(t, l.serve(t))
	job := l.find(t, "a running job", func(j *model.Job) bool { return j.State == model.JobRunning && j.Kind != model.KindHold })
	b.do(chromedp.Navigate(b.origin + "/jobs/" + job.ID()))
	b.waits("the log", "#output-state", "live")
	b.runf(`getSelection().selectAllChildren(document.querySelector("#output span"))`)
	b.waits("the pause", "#output-state", "paused since")
	b.hide(true)
	b.hide(false)
	b.awaitsRefresh()
	b.holds("the selection", `getSelection().toString() === "loading configs/large.yaml"`)
	b.click("#follow")
	b.waits("the end of the pause", "#output-state", "live")
}
