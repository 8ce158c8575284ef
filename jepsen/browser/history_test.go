package browser

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/jepsen/e2e"
)

// run evaluates a statement in the page.
func (b *tab) run(statement string) {
	b.Helper()
	b.do(chromedp.Evaluate[chromedp.Void]("void (" + statement + ")"))
}

// reloads reloads the page, and waits for the new one.
func (b *tab) reloads() {
	b.Helper()
	b.run(`window.before = true, location.reload()`)
	b.waitsFor("the reload", `!window.before && document.readyState === "complete"`)
}

// showsResults waits until the panel of a page contains a text.
func (b *tab) showsResults(what, page, text string) {
	b.Helper()
	b.waitsFor(what, fmt.Sprintf(`location.pathname === %q && document.querySelector("#files:not([aria-busy], [hidden])")?.textContent.includes(%q) === true`, page, text))
}

func TestResultsHaveAddressesAndAFailedArrayCanBeRunAgain(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	must(t, err)
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 2})
	plot := filepath.Join(c.SharedDir(), "plot")
	must(t, os.WriteFile(plot, lossCurve(t), 0o644))
	id := strings.TrimSpace(c.MustRC("run", "--detach", "--each", "seed=1,2", "--results", ".", "--", "sh", "-c",
		`[ -e loss.png ] && exit; cp "$0" loss.png; cp "$0" recall.png; for i in $(seq 10 70); do : > part-$i; done
		echo '<p id="files">written by the job' > "$(printf 'a #&?\377.html')"; exit $(({seed} - 1))`, plot))
	job, array := "/jobs/j-"+strings.TrimPrefix(id, "a-"), "/arrays/"+id
	b := open(t, c.Leader().URL).throughRcUI(c)

	b.do(chromedp.Navigate(b.origin + array + "?sort=each.seed"))
	b.waits("the end of the array", "#array .state", "failed")
	b.click("#array a[data-files]")
	b.click(`#files .ranks a[href*="recall"]`)
	const chosen = `document.querySelector("#files:not([aria-busy]) [aria-current]")?.textContent === "recall.png" && location.search.includes("sort=each.seed")`
	b.waitsFor("the chosen picture", chosen)
	b.reloads()
	b.waitsFor("the chosen picture after a reload", chosen)
	b.readable("array-failed")
	b.run(`history.go(-2)`)
	b.waitsFor("the array without pictures", `location.search === "?sort=each.seed" && document.getElementById("files").hidden`)

	paste := func(selector, want string) {
		t.Helper()
		shell := exec.CommandContext(t.Context(), "sh", "-c", b.text(selector))
		shell.Env = append(c.Env(e2e.AdminToken), "PATH="+filepath.Dir(programs.RC)+":"+os.Getenv("PATH"))
		if out, err := shell.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, want %q\n%s", shell, err, want, out)
		}
	}
	paste("#array .again code:nth-of-type(2)", "1 succeeded") // with --resume

	const firstRows, lastRows, preview = "Rows 1 to 50 of 64", "Rows 51 to 64 of 64", "written by the job"
	b.do(chromedp.Navigate(b.origin + job))
	b.showsResults("the list", job, firstRows)
	b.readable("results-long")
	paste("#files .again code", "part-70")
	b.click(`#files td a[data-files][href*="html"]`)
	b.showsResults("the preview", job, preview)
	b.reloads()
	b.showsResults("the preview after a reload", job, preview)
	b.run(`addEventListener("popstate", () => window.listing = !!document.querySelector("#files[aria-busy]")), history.back()`)
	b.showsResults("the list after Back", job, firstRows)
	if !evaluate[bool](b, `window.listing`) {
		t.Error("the panel has followed Back only at the page's next refresh")
	}
	b.run(`history.forward()`)
	b.showsResults("the preview after Forward", job, preview)
	b.click("#files h2 a")
	b.click(`#files p a[href*="from=50"]`)
	b.showsResults("the second page", job, lastRows)
	b.click("#files .tools .button")
	b.run(`history.back()`)
	b.showsResults("the list, because Refresh is no step in the history", job, firstRows)

	b.do(chromedp.Navigate(b.origin + job + "?files=" + strings.TrimPrefix(job, "/jobs/") + "/results/download%3Fpath=a%2520%2523%2526%253F%25FF.html%26"))
	b.showsResults("the list instead of a file's own HTML", job, firstRows)
	b.do(chromedp.Navigate("about:blank")) // before rc ui ends
}
