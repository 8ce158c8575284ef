package browser

import (
	"bytes"
	"image"
	"image/color"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/jepsen/e2e"
)

// lossCurve returns a plot that is 480 pixels wide.
func lossCurve(t *testing.T) []byte {
	t.Helper()
	plot := image.NewRGBA(image.Rect(0, 0, 480, 280))
	for x := range 480 * 3 {
		plot.Set(x/3, 260-int(240*math.Exp(-float64(x)/300))+x%3, color.RGBA{B: 200, A: 255})
	}
	var out bytes.Buffer
	if err := png.Encode(&out, plot); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestAJobsPageShowsItsResultsAndThenItsTraceback(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 2})
	b := open(t, c.Leader().URL).throughRcUI(c)
	plot, proceed := filepath.Join(c.SharedDir(), "plot"), filepath.Join(c.SharedDir(), "proceed")
	if err := os.WriteFile(plot, lossCurve(t), 0o644); err != nil {
		t.Fatal(err)
	}
	job := strings.TrimSpace(c.MustRC("run", "--detach", "--results", "out", "--", "sh", "-c", `mkdir out; cp "$0" out/loss.png; seq 2000000 > out/steps.csv; touch -d yesterday out/steps.csv
		seq -f 'epoch %g loss 0.31' 60 | tee out/train.log; echo '<script>document.title = "run"</script>' > 'out/a #b?.html'; echo written
		until [ -e "$1" ]; do sleep 0.1; done; echo 0.93 > out/score
		printf 'Traceback (most recent call last):\n  File "train.py", line 88, in <module>\n    loss.backward()\ntorch.OutOfMemoryError: CUDA out of memory\n'; exit 1`, plot, proceed))
	b.do(chromedp.Navigate(b.origin + "/jobs/" + job))
	b.waits("the output", "#output", "written")
	b.waitsFor("the first list", `!!document.querySelector("#files:not([aria-busy]) .button")`)
	b.click("#files .button")
	const hasPlot = `document.querySelector("#files:not([aria-busy]) img")?.naturalWidth === 480`
	b.waitsFor("the picture from the host", hasPlot)
	b.waits("the text from the host", "#files pre", "epoch 60")
	b.waits("the beginning of a long text from the host", "#files", "Only the first rows")
	b.readable("results-running")

	b.click(`#files td a[data-files][href*="html"]`)
	b.waits("HTML as a text", "#files pre", "<script>")
	b.do(chromedp.Evaluate[chromedp.Void](`void fetch(document.querySelector("#files td:last-child a").href).then((r) => r.text()).then((text) => window.download = text)`))
	b.waitsFor("the download", `window.download?.startsWith("<script>") && document.title !== "run"`)
	b.click("#files h2 a")
	b.waitsFor("the whole list", hasPlot)

	if err := os.WriteFile(proceed, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.waits("the list after the end", "#files table", "score")
	b.do(chromedp.EmulateViewport(375, 667), chromedp.Navigate(b.origin+"/jobs/"+job))
	b.waits("the whole output", "#output-state", "ended")
	b.waitsFor("the traceback on the first screen of a phone", `(() => {
		const out = document.getElementById("output");
		return out.textContent.includes("OutOfMemoryError") && out.scrollTop + out.clientHeight >= out.scrollHeight - 2 &&
			scrollY === 0 && out.getBoundingClientRect().bottom <= innerHeight;
	})()`)
	b.waitsFor("the picture after the end", hasPlot)
	b.readable("results-failed")

	sweep := strings.TrimSpace(c.MustRC("run", "--detach", "--name", "lr-search", "--each", "seed=0-12", "--results", "out", "--", "sh", "-c",
		`mkdir out; cp "$0" out/loss.png; printf '\033[32mINFO\033[0m done\n' > out/train.log; seq -f '%g,0.31' 40000 > out/all.csv
		[ {seed} != 1 ] || echo 'not a picture' > out/loss.png`, plot))
	c.MustRC("wait", sweep)
	b.do(chromedp.Navigate(b.origin + "/arrays/" + sweep))
	b.expectErrors(true) // the console reports the refused picture
	b.click("#array a[data-files]")
	b.waits("why a picture is refused", "#files", "is not a PNG")
	b.waitsFor("the other pictures", `[...document.images].filter((img) => img.naturalWidth === 480).length === 11`)
	b.readable("sweep-pictures")
	b.expectErrors(false)
	b.click("#files > p:last-child .button")
	b.waits("the next pictures", "#files", "seed=12")
	b.click("#files figcaption a")
	b.waits("the colours of a log", "#files .term-fg32", "INFO")
	b.waits("the first rows of a long table", "#files", "1,0.31")
	b.waitsFor("the picture of a member", hasPlot)
	b.readable("results-member")
	b.do(chromedp.Navigate(evaluate[string](b, `document.querySelector("a.picture").href`)))
	b.waitsFor("the picture at full size", `document.contentType === "image/png" && document.images[0].width === 480`)
	b.do(chromedp.Navigate("about:blank")) // before rc ui ends
}
