package browser

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/jepsen/e2e"
	"rcd/wire"
)

// noNotice is true in a page that claims to be up to date.
const noNotice = `document.getElementById("connection").hidden && !document.getElementById("stale").textContent`

// watch is a cluster whose log is quiet, and one open tab for each kind of page.
type watch struct {
	*testing.T
	c    *e2e.Cluster
	tabs map[string]*tab // by path
}

// tryCLI returns the JSON output of rc.
func tryCLI[T any](w watch, args ...string) (value T, err error) {
	cmd, stdout, stderr := w.c.RC(w.Context(), append(args, "-o", "json")...)
	_ = cmd.Run() // rc status fails unless the cluster is healthy
	if err := json.Unmarshal(stdout.Bytes(), &value); err != nil {
		return value, fmt.Errorf("rc %s: %w\n%s%s", args, err, stdout, stderr)
	}
	return value, nil
}

// cli is like tryCLI, but waits until rc succeeds.
func cli[T any](w watch, args ...string) (value T) {
	w.Helper()
	w.c.Eventually("JSON from rc", func() (err error) {
		value, err = tryCLI[T](w, args...)
		return err
	})
	return value
}

// each calls check for every tab, in the order of the paths.
func (w watch) each(check func(path string, b *tab)) {
	for _, path := range slices.Sorted(maps.Keys(w.tabs)) {
		check(path, w.tabs[path])
	}
}

// agreeOnControllers waits until rc status reports a number of reachable controllers, and the open
// pages say what it says. On a busy machine, the status can have further problems.
func (w watch) agreeOnControllers(reachable int) {
	w.Helper()
	headlines := map[wire.Health]string{wire.Healthy: "Healthy", wire.Degraded: "Needs attention", wire.Unavailable: "Unavailable"}
	w.c.Eventually("pages that agree with rc status", func() error {
		s, err := tryCLI[wire.Status](w, "status")
		if err != nil {
			return err
		}
		if s.Controllers.Reachable != reachable || s.Controllers.Kept() == (s.Health == wire.Unavailable) {
			return fmt.Errorf("%s; %s", s.HealthLine(), s.QuorumLine())
		}
		for path, panel := range map[string]string{"/": "#summary", "/cluster": "#members"} {
			text := strings.ToLower(w.tabs[path].text(panel))
			for _, want := range []string{headlines[s.Health], s.Headline(), s.QuorumLine()} {
				if !strings.Contains(text, strings.ToLower(want)) {
					return fmt.Errorf("%s lacks %q: %s", path, want, text)
				}
			}
		}
		return nil
	})
}

// newPagesName loads the overview and the Cluster page, and waits until they name the missing controllers.
func (w watch) newPagesName(missing ...*e2e.Node) {
	w.Helper()
	b := w.tabs["/"].another()
	b.expectErrors(true)
	for _, path := range []string{"/", "/cluster"} {
		w.c.Eventually(path+" loads", func() error { return chromedp.Do(b.ctx, chromedp.Navigate(b.origin+path)) })
		for _, n := range missing {
			b.waits("a missing controller on "+path, "#needs, #problems, [role=alert]", n.ID)
		}
	}
	b.do(chromedp.Navigate("about:blank"))
}

// agreeOnWork waits until each page is up to date, and shows the states that rc reports.
func (w watch) agreeOnWork() {
	w.Helper()
	job, array := cli[wire.JobView](w, "describe", "j-1").Job, cli[wire.JobView](w, "describe", "j-2").Job
	service, hosts := cli[wire.Service](w, "service", "show", "chat"), cli[[]wire.Host](w, "hosts")
	w.tabs["/jobs/j-1"].waits("the job", "#job .state", job.State)
	w.tabs["/jobs"].waits("the job", `tr:has(a[href="/jobs/j-1"])`, job.State)
	w.tabs["/users/ann"].waits("the job", `tr:has(a[href="/jobs/j-1"])`, job.State)
	w.tabs["/arrays/"+array.Array].waits("the member", `tr:has(a[href="/jobs/j-2"])`, array.State)
	w.tabs["/services/chat"].waits("the service", "#service .state", string(service.State))
	w.tabs["/services"].waits("the service", "#services .state", string(service.State))
	w.tabs["/devices/"+job.DeviceID].waits("the job on the device", "#device", job.ID)
	for _, h := range hosts {
		w.tabs["/hosts/"+h.Name].waits("the host", "#host .state", string(h.State))
		w.tabs["/devices"].waits("the host", "#main", h.Name)
		w.tabs["/storage"].waits("the host", "#main", h.Name)
	}
	w.each(func(path string, b *tab) { b.waitsFor(path+" without a notice", noNotice) })
}

func TestOpenPagesTellTheTruthThroughAnOutage(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, programs, e2e.Options{Controllers: 3, Devices: 3, Env: []string{"RCD_RAFT_MULTIPLIER=2.5"}})
	spare := c.AddHost("spare", 6)
	w := watch{t, c, map[string]*tab{}}
	token := strings.TrimSpace(c.MustRC("token", "create", "--role", "admin", "--name", "ann", "--secret"))
	for _, args := range [][]string{
		{"run", "--detach", "-d", "box:gpu0", "--results", "out", "--", "sh", "-c", "seq 3000; sleep 3000"},
		{"run", "--detach", "-d", "box:gpu1", "--each", "n=1,2", "--", "sleep", "300{n}"},
		{"service", "set", "chat", "-d", "box:gpu2", "--", "python3", "-m", "http.server", "--bind", "127.0.0.1", "{port}"},
	} {
		cmd, _, stderr := c.RC(t.Context(), args...)
		cmd.Env = c.Env(token)
		if err := cmd.Run(); err != nil {
			t.Fatalf("rc %s: %v\n%s", args, err, stderr)
		}
	}
	leader := c.Leader()
	followers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *e2e.Node) bool { return n == leader })
	own, other := followers[0], followers[1]

	first := open(t, own.URL)
	first.do(chromedp.Navigate(own.URL), chromedp.SendKeys(`input[name="token"]`, token), chromedp.Click(`main button`), chromedp.WaitVisible("#summary"))
	w.tabs["/"] = first
	for _, path := range []string{
		"/cluster", "/jobs", "/jobs/j-1", "/jobs/j-1/results", "/arrays/a-2", "/services", "/services/chat", "/devices", "/devices/box:gpu0",
		"/hosts/box", "/hosts/spare", "/hosts/box/drain", "/holds/new", "/users/ann", "/usage", "/storage",
	} {
		w.tabs[path] = first.another()
		w.tabs[path].do(chromedp.Navigate(own.URL + path))
	}
	w.each(func(_ string, b *tab) { b.expectErrors(true) })
	w.agreeOnControllers(3)
	w.agreeOnWork()
	log := w.tabs["/jobs/j-1"]
	log.waits("the end of a long log", "#output", "2999\n3000")
	log.holds("the way to its beginning", `document.querySelector('.cut-log a[href="/jobs/j-1/output"]').checkVisibility()`)

	// The log is quiet now, but a busy machine can still trigger an election. Disable the WebSockets of
	// these two pages, so that only polling can update them.
	for _, b := range []*tab{w.tabs["/"], w.tabs["/cluster"]} {
		b.runf(`window.WebSocket = class { close() {} }`)
		b.hide(true)
		b.hide(false)
	}
	other.End(syscall.SIGKILL)
	w.agreeOnControllers(2)
	other.Start(t)
	w.agreeOnControllers(3)

	hold := w.tabs["/holds/new"]
	hold.runf(`const reason = document.querySelector('[name="reason"]'); reason.value = "debugging"; reason.dispatchEvent(new Event("input", { bubbles: true }))`)
	other.End(syscall.SIGKILL)
	leader.End(syscall.SIGKILL)
	w.agreeOnControllers(1)
	w.each(func(path string, b *tab) {
		b.waitsFor(path+" says since when it is stale, and why",
			`/no leader.* the state of .*\d\d:\d\d|since .*\d\d:\d\d.*no leader/s.test(document.querySelector(".freshness").innerText)`)
	})
	log.waits("the log without a leader", "#output-state", "not live")
	w.newPagesName(leader, other)
	own.End(syscall.SIGKILL)
	own.Start(t) // it cannot even verify the token now
	w.newPagesName(leader, other)
	other.Start(t)
	leader.Start(t)
	w.agreeOnControllers(3)
	w.agreeOnWork()

	hold.holds("the typed text after the outage", `document.querySelector('[name="reason"]').value === "debugging"`)

	c.MustRC("service", "rm", "chat")
	spare.End(syscall.SIGKILL)
	c.UntilRC("retire", "--host", "spare", "--yes")
	c.MustRC("kill", "j-1", "a-2")
	c.UntilRC("retire", "box:gpu0", "--yes")
	c.UntilRC("files", "j-1", "--delete")
	c.MustRC("settings", "max_finished", "0", "--yes")
	for _, path := range []string{"/services/chat", "/hosts/spare", "/devices/box:gpu0", "/jobs/j-1", "/jobs/j-1/results", "/arrays/a-2"} {
		w.tabs[path].waits("the end of "+path, "h1", "Not found")
	}

	c.MustRC("token", "revoke", "ann")
	w.each(func(path string, b *tab) { b.waits("the end of the session on "+path, "h1", "Sign in") })
}
