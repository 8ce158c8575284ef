package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/jepsen/e2e"
)

// throughRcUI starts rc ui for the rest of the test, and opens its overview in another tab.
func (b *tab) throughRcUI(c *e2e.Cluster) *tab {
	b.Helper()
	cmd, _, stderr := c.RC(b.Context(), "ui", "-o", "jsonl")
	cmd.Stdout = nil
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	var access struct{ Address, Controller string }
	if err := json.NewDecoder(out).Decode(&access); err != nil {
		b.Fatalf("rc ui: %v\n%s", err, stderr)
	}
	ui := newTab(b.T, b.ctx, access.Controller)
	ui.do(chromedp.Navigate(access.Address))
	ui.waits("the overview of rc ui", "#summary", "devices free")
	return ui
}

func TestUpdatesOutputAndButtonsWorkThroughRcUI(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 3})
	direct := open(t, c.Leader().URL)
	direct.readsAll("", map[string]string{"sign-in": "/"})
	b := direct.throughRcUI(c)
	b.readable("empty-overview")

	proceed := filepath.Join(c.SharedDir(), "proceed")
	job := strings.TrimSpace(c.MustRC("run", "--detach", "--max-runtime", "1h", "-d", "box:gpu0", "--", "sh", "-c",
		`echo first; until [ -e "$0" ]; do sleep 0.1; done; echo second; sleep 600`, proceed))
	b.click(`#recent a[href="/jobs/` + job + `"]`)
	b.waits("the first output", "#output", "first")
	b.waits("the socket of the output", "#output-state", "live")
	if err := os.WriteFile(proceed, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.waits("later output", "#output", "first\nsecond")
	b.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`void fetch("/jobs/%s/output").then((r) => r.text()).then((text) => window.download = text)`, job)))
	b.waitsFor("the download", `window.download === "first\nsecond\n"`)

	b.confirm(`#job details:has(form[action$="/extend"])`)
	c.Eventually("the extension", func() error {
		if text := c.MustRC("ps", "-o", "json"); !strings.Contains(strings.ReplaceAll(text, " ", ""), `"max_runtime_seconds":7200`) {
			return fmt.Errorf("the jobs are %s", text)
		}
		return nil
	})
	b.confirm(`#job details:has(form[action$="/kill"])`)
	b.waits("the end of the job", "#job .state", "killed")

	b.do(chromedp.Navigate(b.origin + "/holds/new?device=box:gpu2"))
	b.click(`main button`)
	b.confirm(`#job details:has(form[action$="/release"])`)
	b.waits("the end of the hold", "#job .state", "released")

	b.do(chromedp.Navigate(b.origin + "/hosts/box"))
	b.click(`#host a[href$="/drain"]`)
	b.click(`form[action$="/drain"] button`)
	b.waits("the drain in the timeline", "#timeline", "the host is drained")
	b.confirm(`#host details:has(form[action$="/return"])`)
	b.waits("the end of the drain", "#host .state", "ready")

	b.do(chromedp.Navigate(b.origin))
	fault(t, c, c.Leader().URL, "box:gpu1")
	b.waits("the alert in the summary", "#summary", "1 alert")
	b.waits("the cause in the alert", "#needs", "XID 79")
	b.confirm(`#needs details`)
	b.waits("the device in the pool", "#device .state", "free")
	b.do(chromedp.Navigate("about:blank")) // before rc ui ends
}

// confirm opens a menu, presses its button, and waits for the next page.
func (b *tab) confirm(menu string) {
	b.Helper()
	b.click(menu + " summary")
	b.do(chromedp.Evaluate[chromedp.Void](`void (window.before = true)`))
	b.click(menu + " button")
	b.waitsFor("the page after "+menu, `!window.before && document.readyState === "complete"`)
}
