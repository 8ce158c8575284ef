package bubble

import (
	"html"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/internal/clock"
	"rcd/jepsen/rig"
	"rcd/wire"
)

// wantPage checks the HTML of a page for a token. A text that begins with ! must be absent.
func (f *fleet) wantPage(token, path string, texts ...string) {
	f.t.Helper()
	r, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, "http://c1:8080"+path, nil)
	must(f.t, err)
	r.Header.Set("Authorization", "Bearer "+token)
	resp, err := (&http.Transport{DialContext: f.net.Dialer("desk"), DisableKeepAlives: true}).RoundTrip(r)
	must(f.t, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	must(f.t, err)
	_, page, _ := strings.Cut(html.UnescapeString(string(body)), "<main")
	for _, text := range texts {
		if part, absent := strings.CutPrefix(text, "!"); strings.Contains(page, part) == absent {
			f.t.Errorf("%s: want %q in\n%s", path, text, strings.Join(strings.Fields(page), " "))
		}
	}
}

func TestTheUsagePageSplitsAJobAtMidnight(t *testing.T) {
	// A bubble begins at midnight on 1 January.
	late := func(_ string, _ *ctl.Config, deps *ctl.Deps) { deps.Clock = clock.Skewed(24*time.Hour - 6*time.Minute) }
	inFleetFrom(t, 1, late, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		time.Sleep(18 * time.Minute)
		split := []string{"1 Jan: 0.1 device hours", "2 Jan: 0.2 device hours", "<p>0.3 device hours"}
		f.wantPage(rig.AdminToken, "/usage", split...)
		f.box.Exit(job, 0)
		polling.True(t, "the end of the job", func() bool { return f.job(job).State == "succeeded" })
		f.wantPage(rig.AdminToken, "/usage", split...)
		f.wantPage(rig.AdminToken, "/usage?by=host", append(split, `href="/hosts/box"`)...)
		f.wantPage(rig.AdminToken, "/usage?since=2000-01-02", "<p>0.2 device hours", "!1 Jan:")
	})
}

func TestTheJobsOfARetiredHostAreFound(t *testing.T) {
	inFleetFrom(t, 1, nil, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu1")
		f.box.Exit(job, 0)
		polling.True(t, "the end of the job", func() bool { return f.job(job).State == "succeeded" })
		f.box.Stop()
		polling.True(t, "the retirement", func() bool {
			_, err := f.rc.RetireHost(t.Context(), "box")
			return err == nil
		})
		f.wantPage(rig.AdminToken, "/usage?by=host", "box", `!href="/hosts/box"`)
		f.wantPage(rig.AdminToken, "/hosts/box", `href="/jobs?device=box"`)
		f.wantPage(rig.AdminToken, "/jobs?device=box+&submitter=ann+", `href="/jobs/j-1"`)
		f.wantPage(rig.AdminToken, "/jobs?device=bo", "No matching jobs")
	})
}

func TestAFailedSweepShowsItsExceptionOrWhyThatIsPrivate(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		const exception = "RuntimeError: CUDA error: an illegal memory access was encountered"
		ann, bob, wall := f.join("client", "ann"), f.join("client", "bob"), f.join("viewer", "wall")
		_, err := f.client("c1", ann).SubmitArray(t.Context(),
			client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"train", "{n}"}, Submitter: "ann"},
			client.ArrayOptions{Each: []wire.Axis{{Name: "n", Values: []string{"1", "2"}}}})
		must(t, err)
		polling.True(t, "the first member", func() bool { return f.job(1).State == "running" })
		f.box.Print(1, exception+"\nFor debugging consider passing CUDA_LAUNCH_BLOCKING=1\nCompile with `TORCH_USE_CUDA_DSA` to enable assertions.\n")
		f.box.Exit(1, 1)
		polling.True(t, "its failure", func() bool { return f.job(1).State == "failed" })

		f.wantPage(ann, "/arrays/a-1", exception, "!TORCH_USE_CUDA_DSA", "!private", "Stop a-1")
		f.wantPage(bob, "/arrays/a-1", "!"+exception, "Last lines are private", "!not available", "Only ann or an administrator can stop it")
		for _, path := range []string{"/arrays/a-1", "/jobs/j-1", "/jobs/j-1/output"} {
			const reason, own = "can read its output", "<code>rc whoami</code>"
			f.wantPage(bob, path, reason, own, "!rc group set", "!role: rc whoami")
			f.wantPage(wall, path, reason, own, "!rc settings")
			f.wantPage(rig.AdminToken, path, reason, "<code>rc settings private_output 0</code>", "!rc again")
		}
	})
}
