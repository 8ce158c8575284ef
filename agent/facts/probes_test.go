package facts

import (
	"bytes"
	"context"

	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/record"
	"rcd/internal/testing/exe"
)

// probeBench is a directory of probes whose runs are functions.
type probeBench struct {
	*Probes
	t   *testing.T
	at  string // the directory
	log bytes.Buffer

	mu     sync.Mutex // guards what follows
	behave map[string]func(ctx context.Context) ([]byte, error)
	began  []string
}

func newProbeBench(t *testing.T) *probeBench {
	b := &probeBench{t: t, at: t.TempDir(), behave: map[string]func(context.Context) ([]byte, error){}}
	b.Probes = NewProbes(t.TempDir(), func() string { return b.at }, []string{"gpu0"}, func(ctx context.Context, path string) ([]byte, error) {
		b.mu.Lock()
		name := filepath.Base(path)
		b.began = append(b.began, name)
		f := b.behave[name]
		b.mu.Unlock()
		return f(ctx)
	}, slog.New(slog.NewTextHandler(&b.log, nil)))
	return b
}

func (b *probeBench) set(name string, f func(ctx context.Context) ([]byte, error)) {
	b.t.Helper()
	b.behave[name] = f
	if err := exe.Write(filepath.Join(b.at, name), ""); err != nil {
		b.t.Fatal(err)
	}
}

func prints(text string) func(context.Context) ([]byte, error) {
	return func(context.Context) ([]byte, error) { return []byte(text), nil }
}

func fails(context.Context) ([]byte, error) { return nil, errors.New("exited 3: no driver") }

// hangs returns when ctx ends.
func hangs(ctx context.Context) ([]byte, error) {
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

// pass returns the labels as "device/key=value", sorted.
func (b *probeBench) all() string {
	b.t.Helper()
	labels, err := b.pass(context.Background())
	if err != nil {
		b.t.Fatal(err)
	}
	var all []string
	for device, set := range labels {
		for key, value := range set {
			all = append(all, fmt.Sprintf("%s/%s=%s", device, key, value))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (b *probeBench) want(want string) {
	b.t.Helper()
	if got := b.all(); got != want {
		b.t.Errorf("got %q, want %q", got, want)
	}
}

func TestFailingProbeKeepsItsLabels(t *testing.T) {
	b := newProbeBench(t)
	b.set("10-a", prints(`{"a":1,"gpu0.a":2}`))
	b.set("20-b", prints(`{"b":1}`))
	b.want("/a=1 /b=1 gpu0/a=2")
	for what, run := range map[string]func(context.Context) ([]byte, error){
		"failure": fails, "no output": prints(""), "bad output": prints("{"),
	} {
		b.set("10-a", run)
		b.set("20-b", prints(`{"b":"`+what+`"}`))
		b.want("/a=1 /b=" + what + " gpu0/a=2")
	}
	b.set("10-a", prints("{}")) // it succeeds without labels
	b.set("20-b", prints(`{"b":2}`))
	b.want("/b=2")
	if err := os.Remove(filepath.Join(b.at, "20-b")); err != nil {
		t.Fatal(err)
	}
	b.set("10-a", fails)
	b.want("")
}

func TestOnlyExecutablesAreRun(t *testing.T) {
	b := newProbeBench(t)
	for _, name := range []string{"b", "a", "c"} {
		b.set(name, prints("{}"))
	}
	for name, mode := range map[string]os.FileMode{"README": 0o600, "d": os.ModeDir | 0o700} {
		if mode.IsDir() {
			if err := os.Mkdir(filepath.Join(b.at, name), 0o700); err != nil {
				t.Fatal(err)
			}
		} else if err := os.WriteFile(filepath.Join(b.at, name), nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	b.set("target", prints("{}"))
	if err := errors.Join(os.Symlink("target", filepath.Join(b.at, "link")), os.Symlink("nowhere", filepath.Join(b.at, "loose"))); err != nil {
		t.Fatal(err)
	}
	b.behave["link"] = prints("{}")
	b.all()
	slices.Sort(b.began)
	if got := strings.Join(b.began, " "); got != "a b c link target" {
		t.Errorf("ran %s", got)
	}
}

func TestMissingOrUnreadableProbeDirectory(t *testing.T) {
	b := newProbeBench(t)
	b.set("a", prints(`{"a":1}`))
	b.want("/a=1")
	dir := b.at
	b.at = filepath.Join(dir, "a") // no directory
	b.want("/a=1")
	if !strings.Contains(b.log.String(), "probe directory not read") {
		t.Errorf("log %s", b.log.String())
	}
	b.at = filepath.Join(dir, "none")
	b.want("")
}

func TestCancelledPassHasNoResult(t *testing.T) {
	b := newProbeBench(t)
	b.set("a", hangs)
	b.printed = map[string]map[string]string{"a": {"a": "1"}}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if labels, err := b.pass(ctx); !errors.Is(err, context.Canceled) || labels != nil || len(b.printed) != 1 || b.log.Len() != 0 {
		t.Errorf("%v, %v, labels %v, log %s", labels, err, b.printed, b.log.String())
	}
}

func TestNoticeIsLoggedOnce(t *testing.T) {
	b := newProbeBench(t)
	b.set("a", fails)
	for range 3 {
		b.all()
	}
	b.set("a", prints(`{"x":{}}`))
	for range 3 {
		b.all()
	}
	b.set("a", prints(`{}`))
	b.all()
	if log := b.log.String(); strings.Count(log, "no driver") != 1 || strings.Count(log, "nested") != 1 || strings.Count(log, "succeeds again") != 1 {
		t.Errorf("log %s", log)
	}
}

func TestLabelsSurviveRestartWhileProbeFails(t *testing.T) {
	dir := t.TempDir()
	if err := record.Write(filepath.Join(dir, probesFile), kindProbes, probesRecord{map[string]map[string]string{"10-a": {"rack": "r7", "gpu0.fan": "3", "gone0.x": "1"}, "20-gone": {"b": "1"}}}); err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	p := NewProbes(dir, func() string { return dir }, []string{"gpu0"}, func(ctx context.Context, _ string) ([]byte, error) { return fails(ctx) }, log)
	// The first pass takes long. Meanwhile, the labels from before the restart are published.
	s := New([]string{"gpu0"}, []Source{Host("box", "1.2"), p.Source(time.Hour)}, nil, log, func() {})
	s.update(s.sources[0], host("kernel", "6.1"), nil)
	s.timeout()
	if got := s.Detected("gpu0"); label(got, "rack") != "r7" || label(got, "fan") != "3" || len(got) != 4 {
		t.Errorf("%+v", got)
	}
	if err := exe.Write(filepath.Join(dir, "10-a"), ""); err != nil {
		t.Fatal(err)
	}
	if got, err := p.pass(t.Context()); err != nil || got[""]["rack"] != "r7" || len(got[""]) != 1 {
		t.Errorf("%v, %v", got, err)
	}
}

func TestHangingProbeDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newProbeBench(t)
		b.set("10-hung", prints(`{"h":1}`))
		b.all()
		for _, name := range []string{"10-hung", "20-hung", "30-hung"} {
			b.set(name, hangs)
		}
		start := time.Now()
		b.set("40-good", func(context.Context) ([]byte, error) {
			if at := time.Since(start); at != 0 {
				t.Errorf("it started after %v", at)
			}
			return []byte(`{"g":1}`), nil
		})
		b.want("/g=1 /h=1")
	})
}

func TestPassHasTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newProbeBench(t)
		for n := range 40 {
			b.set(fmt.Sprintf("%02d", n), hangs)
		}
		start := time.Now()
		b.want("")
		if took := time.Since(start); took != passLimit {
			t.Errorf("the pass took %v", took)
		}
		b.set("00", prints(`{"a":1}`))
		b.want("/a=1") // the first runs in each pass
	})
}

func TestProbesFileFormat(t *testing.T) {
	path := filepath.Join(t.TempDir(), "record")
	if err := record.Write(path, kindProbes, probesRecord{map[string]map[string]string{"10-site": {"rack": "r7", "gpu0.fan": "3"}, "20-none": {}}}); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(path)
	want, err2 := os.ReadFile("testdata/probes.hex")
	if err != nil || err2 != nil || hex.EncodeToString(got)+"\n" != string(want) {
		t.Errorf("format changed: %x, %v, %v", got, err, err2)
	}
}
