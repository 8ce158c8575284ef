package browser

import (
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/jepsen/e2e"
)

func TestThePagesOfServicesAreReadableAndTheirButtonsWork(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 3, Slots: 1})
	server := []string{"--", "python3", "-m", "http.server", "--bind", "127.0.0.1", "{port}"}
	c.MustRC(append([]string{"service", "set", "qwen", "--gpus", "2", "--ready", "/", "--yield-after", "10m", "--share", "all"}, server...)...)
	c.MustRC(append([]string{"service", "set", "embeddings-of-the-speech-team-version-02", "--detach", "--gpus", "3", "--share", "bob,nlp-research"}, server...)...)
	c.MustRC("service", "set", "broken", "--detach", "--gpus", "0", "--", "sh", "-c", "echo no such model; exit 1")
	b := open(t, c.Leader().URL).throughRcUI(c)
	b.click(`#services a[href="/services/broken"]`)
	b.waits("the output of the failed start", "#last-lines", "no such model")
	b.waits("the fifth failed start", "#service .state", "failed")
	b.readsAll("services-", map[string]string{
		"overview": "/", "list": "/services", "ready": "/services/qwen", "failed": "/services/broken",
		"queued": "/services/embeddings-of-the-speech-team-version-02", "first-job": "/jobs/j-1", "jobs": "/jobs",
	})

	b.do(chromedp.Navigate(b.origin + "/services/qwen"))
	b.confirm(`#service details:has(form[action$="/stop"])`)
	b.waits("the stop", "#service .state", "stopped")
	c.MustRC("service", "rm", "embeddings-of-the-speech-team-version-02")
	b.click(`#service form[action$="/start"] button`)
	b.waits("the start", "#service .state", "ready")
	b.confirm(`#service details:has(form[action$="/remove"])`)
	b.waitsFor("the list without it", `location.pathname == "/services" && document.querySelectorAll("#services tbody tr").length == 1`)
}
