package project

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/config"
)

func TestAServiceTakesNoTimeLimitFromTheDefaults(t *testing.T) {
	dir := t.TempDir()
	text := "defaults:\n  max-runtime: 2h\nprofiles:\n  serve:\n    max-runtime: 24h\n  other:\n    gpus: 2\n"
	if err := os.WriteFile(filepath.Join(dir, FileName), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		request Request
		want    time.Duration
	}{
		{Request{}, 2 * time.Hour},
		{Request{Service: true}, 0},
		{Request{Service: true, Profile: "other"}, 0},
		{Request{Service: true, Profile: "serve"}, 24 * time.Hour},
		{Request{Service: true, Options: Options{MaxRuntime: time.Hour}}, time.Hour},
	} {
		r := c.request
		r.Dir = dir
		report, _, err := r.Apply(config.Config{})
		if err != nil {
			t.Fatal(err)
		}
		if named := strings.Contains(report.Line(), "skipped max-runtime"); r.MaxRuntime != c.want || named != (c.want == 0) {
			t.Errorf("%+v gets %s, want %s; %s", c.request, r.MaxRuntime, c.want, report.Line())
		}
	}
}

func TestAServiceBlamesNoFlagThatWasNotTyped(t *testing.T) {
	r := Request{Dir: t.TempDir(), Service: true, Detach: true}
	if err := os.WriteFile(filepath.Join(r.Dir, FileName), []byte("defaults:\n  sync: .\n  fetch: true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	report, _, err := r.Apply(config.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if want := "skipped fetch (a service)"; !strings.Contains(report.Line(), want) {
		t.Errorf("got %q, want %q", report.Line(), want)
	}
}
