package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/jepsen/e2e"
)

// signedIn opens a browser with a token.
func signedIn(t *testing.T, c *e2e.Cluster, token string) *tab {
	t.Helper()
	b := open(t, c.Leader().URL)
	b.do(chromedp.Navigate(b.origin+"/sign-in"), chromedp.SendKeys(`input[name="token"]`, token), chromedp.Click(`main button`))
	b.waits("the overview", "#summary", "free")
	return b
}

// at opens a page in a further tab.
func (b *tab) at(path string) *tab {
	b.Helper()
	other := b.another()
	other.do(chromedp.Navigate(b.origin + path))
	return other
}

// showsLog waits until the page shows a live log with a text, and no other log panel.
func (b *tab) showsLog(text string) {
	b.Helper()
	b.waits("the log", "#output", text)
	b.waits("the connection", "#output-state", "live")
	b.holds("no reason for a missing log", `!document.getElementById("no-output")`)
}

// lacksLog waits until the page shows a reason instead of the log.
func (b *tab) lacksLog(reason string) {
	b.Helper()
	b.waits("the reason", "#no-output", reason)
	b.holds("no log, and no command of an administrator", `!document.getElementById("output") && !document.body.textContent.includes("rc group")`)
}

func TestAJobsPageStaysOpenWhileAccessToItsLogChanges(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	must(t, err)
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 1})
	tokenOf := func(name string) string {
		return strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", name, "--secret"))
	}
	annsToken := tokenOf("ann")
	asAnn := func(args ...string) string {
		cmd, stdout, stderr := c.RC(t.Context(), args...)
		cmd.Env = c.Env(annsToken)
		if err := cmd.Run(); err != nil {
			t.Fatalf("rc %q: %v\n%s", args, err, stderr)
		}
		return strings.TrimSpace(stdout.String())
	}
	gates := c.SharedDir()
	proceed := func(gate string) { must(t, os.WriteFile(filepath.Join(gates, gate), nil, 0o644)) }
	grant := func() { c.MustRC("group", "set", "team", "--members", "ann,bob") }
	const private = "only its owner and those who share a group"

	c.MustRC("drain", "box")
	job := asAnn("run", "--detach", "--results", ".", "--", "sh", "-c", `await() { until [ -e "$0/$1" ]; do sleep 0.1; done; }
		seq -f 'step %g' 100 > train.log; echo epoch 1; await second; echo epoch 2; await end; echo step 101 >> train.log; echo 0.93 > score; echo done`, gates)
	unwanted := asAnn("run", "--detach", "--", "true")
	page := "/jobs/" + job
	bob := signedIn(t, c, tokenOf("bob"))
	cancelled := bob.at("/jobs/" + unwanted)
	bob.do(chromedp.Navigate(bob.origin + page))
	bob.run(`window.stayed = true`)
	bob.waits("the queued job", "#output", "has not started")
	bob.waits("why it has no button", "#job", "Only ann or an administrator")

	asAnn("kill", unwanted)
	c.MustRC("undrain", "box")
	cancelled.lacksLog("has not started")
	bob.lacksLog(private)
	bob.readable("private-job")
	late := cancelled // its page begins without a log
	late.do(chromedp.Navigate(late.origin + page))
	grant()
	bob.showsLog("epoch 1")
	late.showsLog("epoch 1")

	late.hide(true) // so it misses the time without access
	c.MustRC("group", "rm", "team")
	proceed("second")
	bob.lacksLog(private)
	grant()
	late.hide(false)
	bob.showsLog("epoch 2")
	late.showsLog("epoch 2")

	overview := late
	overview.do(chromedp.Navigate(overview.origin))
	// The space stands for a change of its age, after which no newer copy of the line equals it.
	overview.runf(`window.line = [...document.querySelectorAll("#recent li")].find((li) => li.textContent.includes("started job %s"));
		getSelection().selectAllChildren(line.lastChild);
		line.firstChild.append(" ")`, job)
	ann := signedIn(t, c, annsToken)
	ann.do(chromedp.Navigate(ann.origin + page))
	ann.waits("the preview", "#files pre", "step 100")
	ann.runf(`window.preview = document.querySelector("#files pre"); preview.scrollTop = 200;
		const text = preview.firstChild, at = text.data.indexOf("step 15");
		getSelection().setBaseAndExtent(text, at, text, at + 7)`)

	proceed("end")
	bob.waits("the end of the job", "#job .state", "succeeded")
	bob.waits("the end of the log", "#output-state", "ended")
	bob.holds("the whole log, without a reload", `window.stayed && document.getElementById("output").textContent.trim() === "epoch 1\nepoch 2\ndone"`)
	overview.waits("the end in the overview", "#recent", "succeeded")
	overview.holds("the selected line", fmt.Sprintf(`getSelection().toString().includes("started job %s")`, job))
	ann.waits("the last list", "#files table", "score")
	ann.holds("the selected preview", `preview.isConnected && preview.scrollTop === 200 && getSelection().toString() === "step 15"`)
	ann.run(`getSelection().removeAllRanges()`)
	ann.waitsFor("the rest of the preview", `preview.textContent.includes("step 101") && preview.scrollTop === 200`)
}
