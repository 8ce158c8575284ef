package browser

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/jepsen/e2e"
)

func TestAJobsPageShowsItsOutputVolume(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 2})
	b := open(t, c.Leader().URL).throughRcUI(c)
	b.readable("new-cluster-unused")
	project, volume := t.TempDir(), filepath.Join(c.SharedDir(), "volume")
	if err := os.Mkdir(volume, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(project, "plot"), lossCurve(t), 0o644); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) string {
		t.Helper()
		cmd, stdout, stderr := c.RC(t.Context(), append([]string{"run", "--detach", "--sync", ".", "--volume", "out=box:" + volume + ":outputs"}, args...)...)
		cmd.Dir = project
		if err := cmd.Run(); err != nil {
			t.Fatalf("%v\n%s", err, stderr)
		}
		id := strings.TrimSpace(stdout.String())
		c.MustRC("wait", id)
		return id
	}
	job := run("--", "sh", "-c", `cp plot out/loss.png; mkdir out/logs; seq -f 'epoch %g loss 0.31' 9 | tee out/logs/train.log; ln -s loss.png out/latest`)
	b.waitsFor("the timeline of a new cluster", `!!document.querySelector("#timeline .bar")`)
	b.readable("new-cluster")

	b.do(chromedp.Navigate(b.origin + "/jobs/" + job))
	const hasPlot = `document.querySelector("#files:not([aria-busy]) img")?.naturalWidth === 480`
	b.waitsFor("the picture", hasPlot)
	b.waits("the text", "#files pre", "epoch 9")
	b.waits("the link", "#files table", "is a link to loss.png")
	b.waits("the note", "#files", "other jobs may have changed")
	b.readable("results-volume")
	b.click(`#files td a[data-files][href*="train.log"]`)
	b.waits("one file", "#files h2", "1 file")
	b.do(chromedp.Evaluate[chromedp.Void](`void fetch(document.querySelector("#files td:last-child a").href).then((r) => r.text()).then((text) => window.download = text)`))
	b.waitsFor("the download", `window.download?.endsWith("epoch 9 loss 0.31\n")`)

	// A member of an array sees only its own subdirectory.
	sweep := run("--each", "seed=1-2", "--", "sh", "-c", `cp plot out/loss.png; echo seed {seed} > out/seed.txt`)
	b.do(chromedp.Navigate(b.origin + "/arrays/" + sweep + "/pictures"))
	b.waitsFor("the pictures of the members", `[...document.images].filter((img) => img.naturalWidth === 480).length === 2`)
	b.waits("the note on the pictures", "#files", "other jobs may have changed")
	b.click("#files figcaption a")
	b.waits("the text of a member", "#files pre", "seed 1")
	b.waits("only the files of the member", "#files h2", "2 files")
	b.waitsFor("the picture of the member", hasPlot)

	if err := os.Rename(volume, volume+".old"); err != nil {
		t.Fatal(err)
	}
	b.click("#files .button")
	b.waits("why there are no files", "#files .notice", "is missing on host box")
	b.do(chromedp.Navigate("about:blank")) // before rc ui ends
}
