package browser

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/jepsen/e2e"
)

// training ends at once for the first seeds. For the others it redraws a progress bar when the file $1 exists.
const training = `case {seed} in
0|2) echo "val_acc 0.9{seed}" ;;
1) echo "RuntimeError: CUDA out of memory. Tried to allocate 2.00 GiB (GPU 0; 79.15 GiB total capacity; 77.1 GiB already allocated)" >&2; exit 1 ;;
*) printf '\033[32m 10%%\033[0m|#   |'; until [ -e "$1" ]; do sleep 0.1; done; printf '\r 50%%|##  |'; sleep 600 ;;
esac`

func TestAPersonWatchesAndStopsAnArrayOfTenThousand(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 3})
	origin, proceed := c.Leader().URL, filepath.Join(c.SharedDir(), "proceed")
	b := open(t, origin)
	b.do(chromedp.Navigate(origin), chromedp.SendKeys(`input[name="token"]`, e2e.AdminToken), chromedp.Click(`main button`))
	b.waits("the overview", "#summary", "3 of 3 devices free")
	id := strings.TrimSpace(c.MustRC("run", "--detach", "--name", "lr-search", "--each", "seed=0-4999", "--each", "lr=1e-3,1e-4", "--env", "LR={lr}", "--at-once", "2",
		"--", "sh", "-c", training, "train", proceed))
	b.waits("the line of the array", "#arrays", "4 succeeded, 2 failed, 2 running, 9992 queued")
	b.readable("overview-array")
	b.click(`#arrays a[href="/arrays/` + id + `"]`)
	b.waits("the last lines", "#members", "10%|#")
	b.readable("array")
	b.click(`#members th a[href$="sort=each.lr"]`)
	b.waitsFor("the lowest value first", `document.querySelector("#members [aria-sort=ascending]")?.textContent == "lr"`)
	b.waits("the lowest value first", `#members tbody [data-label="lr"]`, "1e-4")

	if err := os.WriteFile(proceed, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.waits("a line that changes without an event", "#members", "50%|##")
	b.waits("the order after the refresh", `#members tbody tr:nth-child(2) [data-label="lr"]`, "1e-4")
	b.click(`#array summary.danger`)
	b.click(`#array button.danger`)
	b.waits("the end of the array", "#members .segmented", "9994 cancelled")
	b.click(`#members a[href$="result=failed"]`)
	b.waitsFor("the members that have failed", `document.querySelectorAll("#members tbody tr").length == 2`)
	b.click(`#members tbody a`)
	b.waits("the values on the page of a member", "#facts", "seed=1")
	b.click(`#facts a[href="/arrays/` + id + `"]`)
	b.waits("the array again", "#array .state", "failed")
}
