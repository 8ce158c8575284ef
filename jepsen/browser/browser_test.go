package browser

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"rcd/internal/testing/await"
	"rcd/jepsen/e2e"
)

var (
	browserPath = flag.String("browser", os.Getenv("CHROMIUM"), "path of Chromium; default: $CHROMIUM, or the first that is installed")
	screenshots = flag.String("screenshots", "", "write a picture of each page to this folder: light, dark and 390 pixels wide")
	onlyPages   = flag.String("pages", "", "check only the pages with these names, separated by commas, such as overview,job,long-jobs")
)

// tab is a tab of a browser. The test fails if a page reports an error or sends a request to another origin.
type tab struct {
	*testing.T
	ctx    context.Context
	origin string

	mu     sync.Mutex // guards the next fields
	faults []string
	outage bool // failed requests are expected
}

// findBrowser returns the path of Chromium, and skips the test without one.
func findBrowser(t *testing.T) string {
	t.Helper()
	if *browserPath != "" {
		return *browserPath
	}
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("Chromium is not installed, so the dashboard is not tested; install the package chromium, or set CHROMIUM to its path")
	return ""
}

func open(t *testing.T, origin string) *tab {
	t.Helper()
	path := findBrowser(t)
	allocator, stop := chromedp.NewExecAllocator(t.Context(), append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox)...)
	t.Cleanup(stop)
	return newTab(t, allocator, origin)
}

// another opens a further tab of the same browser.
func (b *tab) another() *tab {
	b.Helper()
	return newTab(b.T, b.ctx, b.origin)
}

func newTab(t *testing.T, parent context.Context, origin string) *tab {
	t.Helper()
	ctx, cancel := chromedp.NewContext(parent)
	t.Cleanup(cancel)
	b := &tab{T: t, ctx: ctx, origin: origin}
	t.Cleanup(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(b.faults) > 0 {
			t.Errorf("%s", strings.Join(b.faults, "\n"))
		}
	})
	b.do(chromedp.EmulateViewport(1280, 900))
	console, requests := chromedp.Console(ctx), chromedp.Events(ctx, network.RequestWillBeSent)
	go func() {
		for m, err := range console {
			if err != nil {
				return // the tab is closed
			}
			expected := strings.Contains(m.Text, "401") || strings.HasSuffix(m.URL, missing) // a status is an error for the console
			if (m.Type == chromedp.ConsoleError || m.Type == chromedp.ConsoleException) && !expected {
				b.fault(fmt.Sprintf("console: %s %s", m.Text, m.URL))
			}
		}
	}()
	go func() {
		for e, err := range requests {
			if err != nil {
				return
			}
			if !strings.HasPrefix(e.Request.URL, origin) && !strings.HasPrefix(e.Request.URL, "about:") {
				b.fault("request to another origin: " + e.Request.URL)
			}
		}
	}()
	return b
}

// missing is a path without a page.
const missing = "/nothing"

func (b *tab) fault(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.outage {
		b.faults = append(b.faults, text)
	}
}

// expectErrors begins or ends a time in which failed requests are expected.
func (b *tab) expectErrors(expected bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.outage = expected
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.Helper()
	ctx := b.ctx
	if chromedp.FromContext(ctx).Target != nil { // a timeout of the first call would end the browser
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Minute)
		defer cancel()
	}
	if err := chromedp.Do(ctx, steps...); err != nil {
		text, _ := chromedp.Run(b.ctx, chromedp.Evaluate[string](`location.href + "\n" + document.body.innerText`))
		b.Fatalf("%v; the page is\n%s", err, text)
	}
}

// evaluate returns the value of an expression in the page.
func evaluate[T any](b *tab, expression string) T {
	b.Helper()
	value, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](expression))
	if err != nil {
		b.Fatal(err)
	}
	return value
}

// text returns the text of an element.
func (b *tab) text(selector string) string {
	b.Helper()
	return evaluate[string](b, fmt.Sprintf(`document.querySelector(%q)?.textContent ?? ""`, selector))
}

// waits waits until an element contains a text.
func (b *tab) waits(what, selector, text string) {
	b.Helper()
	b.waitsFor(what, fmt.Sprintf(`(document.querySelector(%q)?.textContent ?? "").includes(%q)`, selector, text))
}

// waitsFor waits until an expression is true in the page.
func (b *tab) waitsFor(what, expression string) {
	b.Helper()
	var err error // of the last attempt; one fails if the browser leaves the page at that moment
	if !(await.Poll{Interval: 20 * time.Millisecond}).Until(func() (holds bool) {
		holds, err = chromedp.Run(b.ctx, chromedp.Evaluate[bool](expression))
		return holds && err == nil
	}) {
		b.Fatalf("%s (error: %v): the page is\n%s", what, err, evaluate[string](b, "document.body.innerText"))
	}
}

// click clicks on a control when it is visible. The mouse of the browser would need several steps, between which
// the page can replace the control.
func (b *tab) click(selector string) {
	b.Helper()
	b.waitsFor("click on "+selector, fmt.Sprintf(
		`(() => { const e = document.querySelector(%q); if (!e?.checkVisibility()) return false; e.click(); return true })()`, selector))
}

// lines is the number of lines that the job prints before it waits to be stopped.
const lines = 300

func TestAPersonWatchesAndStopsAJobWhileTheLeaderDies(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, programs, e2e.Options{Controllers: 3, Devices: 3, Env: []string{"RCD_RAFT_MULTIPLIER=2.5"}})
	leader := c.Leader()
	follower := c.Nodes[0]
	if follower == leader {
		follower = c.Nodes[1]
	}
	b := open(t, follower.URL)
	b.do(chromedp.Navigate(follower.URL), chromedp.SendKeys(`input[name="token"]`, e2e.AdminToken), chromedp.Click(`main button`))
	b.waits("the overview", "#summary", "3 of 3 devices free")

	use := filepath.Join(c.Agent.DataDir, "utilisation", "gpu0")
	if err := errors.Join(os.MkdirAll(filepath.Dir(use), 0o700), os.WriteFile(use, []byte("87"), 0o600)); err != nil {
		t.Fatal(err)
	}
	begin := filepath.Join(c.SharedDir(), "begin")
	job := strings.TrimSpace(c.MustRC("run", "--detach", "--max-runtime", "1h", "-d", "box:gpu0", "--", "sh", "-c",
		fmt.Sprintf(`i=0; while [ $i -lt %d ]; do i=$((i+1)); echo "line $i."; [ $i != 50 ] || until [ -e %s ]; do sleep 0.1; done; sleep 0.01; done; sleep 600`, lines, begin)))
	b.waits("the new job", "#recent", "j-")
	b.click(`#recent a[href="/jobs/` + job + `"]`)
	b.waits("the first output", "#output", "line 50.")
	b.waits("the use of the GPU", "#gpus", "87 % busy")
	b.expectErrors(true) // the election can take longer than a request of the page waits for it
	leader.End(syscall.SIGKILL)
	if err := os.WriteFile(begin, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.waits("the output after the death of the leader", "#output", fmt.Sprintf("line %d.", lines))
	b.expectErrors(false)
	want := ""
	for i := range lines {
		want += fmt.Sprintf("line %d.\n", i+1)
	}
	if got := b.text("#output"); strings.TrimSpace(got) != strings.TrimSpace(want) {
		t.Errorf("the output is\n%s", got)
	}
	b.click(`#job summary.danger`)
	b.click(`#job button.danger`)
	b.waits("the end of the job", "#job .state", "killed")

	b.do(chromedp.Navigate(follower.URL))
	b.waits("the new leader", "#recent", "became leader")
	fault(t, c, follower.URL, "box:gpu1")
	b.waits("the device out of service", "#needs", "box:gpu1")
	b.confirm(`#needs details`)
	b.waits("the device in the pool", "#device .state", "free")
	leader.Start(t)
	ui := b.throughRcUI(c)
	ui.waitsFor("a message of rc ui", `document.querySelectorAll("#others a").length == 2`)
	ui.do(chromedp.Navigate("about:blank"))
	b.losesItsController(c, follower, leader)
	b.retriesAFailedUpdate(c, follower)
}

// retriesAFailedUpdate checks that a page recovers from a failed request without a further event.
func (b *tab) retriesAFailedUpdate(c *e2e.Cluster, own *e2e.Node) {
	b.Helper()
	evaluate[bool](b, `window.realFetch = fetch; window.fetch = () => Promise.reject(new Error("offline")); true`)
	fault(b.T, c, own.URL, "box:gpu1")
	b.waitsForNotice()
	evaluate[bool](b, `window.fetch = realFetch; true`)
	b.waitsFor("the retried update", `document.getElementById("connection").hidden`)
}

// waitsForNotice waits until the page says since when it is out of date, and why.
func (b *tab) waitsForNotice() {
	b.Helper()
	b.waitsFor("the notice", `/since .*\d\d:\d\d:\d\d.* controller is not responding/.test(document.querySelector(".freshness").innerText)`)
}

// losesItsController checks that a page names the other controllers while its own is gone, and then continues.
func (b *tab) losesItsController(c *e2e.Cluster, own, other *e2e.Node) {
	b.Helper()
	b.do(chromedp.Navigate(own.URL + "/devices?free=1"))
	b.waitsFor("the addresses of the other controllers", `document.querySelectorAll("#others a").length == 2`)
	b.expectErrors(true)
	own.End(syscall.SIGKILL)
	b.waitsForNotice()
	links := evaluate[[]string](b, `[...document.querySelectorAll("#others a")].map((a) => a.href)`)
	want := "https://" + other.Addr + "/devices?free=1"
	if !slices.Contains(links, want) {
		b.Fatalf("links to %q, want %s", links, want)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} // a person confirms the certificate
	defer client.CloseIdleConnections()
	c.Eventually("the sign-in of "+other.ID, func() error {
		resp, err := client.Get(want)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if text, err := io.ReadAll(resp.Body); err != nil || !bytes.Contains(text, []byte(`value="/devices?free=1"`)) {
			return fmt.Errorf("%s: %s, %w", resp.Status, text, err)
		}
		return nil
	})
	own.Start(b.T)
	b.waitsFor("the end of the notice", `document.getElementById("connection").hidden`)
}

func fault(t *testing.T, c *e2e.Cluster, controller, device string) {
	t.Helper()
	request, err := http.NewRequest(http.MethodPost, controller+"/v1/devices/"+device+"/fault", bytes.NewReader([]byte(`{"reason":"XID 79: the GPU has fallen off the bus"}`)))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+e2e.AdminToken)
	resp, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	if resp.Body.Close(); resp.StatusCode != http.StatusOK {
		t.Fatalf("fault: %s", resp.Status)
	}
}
