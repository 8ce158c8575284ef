package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/wire"
)

// openScreen returns a terminal, and a function that closes it and returns what was written to it.
func openScreen(t *testing.T) (*os.File, func() string) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("this machine has no pseudo terminals: %v", err)
	}
	t.Cleanup(func() { _ = master.Close() })
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	screen, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = screen.Close() })
	return screen, func() string {
		_ = screen.Close()
		text, _ := io.ReadAll(master) // a closed terminal ends with an error
		return strings.ReplaceAll(string(text), "\r\n", "\n")
	}
}

func createFile(t *testing.T, path string) *os.File {
	t.Helper()
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	return file
}

func TestRunRequestsOnePipeIfNoReaderCanTellTheStreamsApart(t *testing.T) {
	t.Parallel()
	screen, _ := openScreen(t)
	dir := t.TempDir()
	file, other, null := createFile(t, filepath.Join(dir, "a")), createFile(t, filepath.Join(dir, "b")), createFile(t, os.DevNull)
	pipe := new(strings.Builder) // exec makes one pipe for equal writers
	for name, c := range map[string]struct {
		flags, project string
		stdout, stderr io.Writer
		want           bool
	}{
		"a terminal":            {"", "", screen, screen, true},
		"one file":              {"", "", file, file, true},
		"one pipe":              {"", "", pipe, pipe, true},
		"two files":             {"", "", file, other, false},
		"two pipes":             {"", "", io.Discard, new(strings.Builder), false},
		"a file and a terminal": {"", "", file, screen, false},
		"no output":             {"", "", null, null, false},
		"detached":              {"--detach", "", screen, screen, false},
		"the flag":              {"--detach --merge", "", file, other, true},
		"the key":               {"--detach", "defaults: {merge: true}", file, other, true},
		"the key is turned off": {"--merge=false", "defaults: {merge: true}", file, other, false},
		"an array":              {"--env I={i} --each i=1-2", "", screen, screen, false},
		"an array with --merge": {"--env I={i} --each i=1-2 --merge", "", file, other, true},
	} {
		p := startable(t, slices.Concat([]string{"run", "-d", "box:gpu0"}, strings.Fields(c.flags), []string{"--", "out:x"})...)
		var header atomic.Pointer[string]
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			header.Store(new(r.Header.Get(wire.HeaderMerge)))
			refuse(w, http.StatusBadRequest, wire.CodeBadRequest, "only the submit is needed")
		}))
		p.Env = append(p.Env, "RC_CONTROLLER="+front.URL)
		p.Stdout, p.Stderr, p.Dir = c.stdout, c.stderr, t.TempDir()
		if c.project != "" {
			if err := os.WriteFile(filepath.Join(p.Dir, ".rc.yaml"), []byte(c.project), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		err := p.Run()
		front.Close()
		if got := header.Load(); got == nil {
			t.Errorf("%s: nothing was submitted: %v", name, err)
		} else if (*got == "1") != c.want {
			t.Errorf("%s: the header is %q, want one pipe: %v", name, *got, c.want)
		}
	}
}

// The controller of the tests ignores the request for one pipe, as an older one does.
func TestOnlyATerminalGetsANewLineWhenTheStreamChanges(t *testing.T) {
	t.Parallel()
	const (
		written   = "\r10%\r20%result\n\r30%\r40%"
		separated = "\r10%\r20%\nresult\n\r30%\r40%"
		compact   = "20%\nresult\n40%"
	)
	first := startable(t, "run", "-d", "box:gpu0", "--", "bar:10%", "bar:20%", "out:result", "bar:30%", "bar:40%")
	screen, shown := openScreen(t)
	first.Stdout, first.Stderr = screen, screen
	err := first.Run()
	if got := shown(); err != nil || !strings.HasSuffix(got, "\n"+separated) {
		t.Fatalf("rc run: %q, %v", got, err)
	}
	for line, want := range map[string]struct{ terminal, pipe string }{
		"attach --merge":                {separated, written},
		"logs":                          {separated, written},
		"logs --tail 5":                 {compact, written},
		"logs --tail 5 -f":              {compact, written},
		"logs --tail 5 --compact":       {compact, compact},
		"logs --tail 5 --compact=false": {separated, written},
	} {
		run := func(stdout io.Writer) {
			p := startable(t, append(strings.Fields(line), "j-1")...)
			p.Env, p.Stdout = first.Env, stdout
			if err := p.Run(); err != nil {
				t.Errorf("rc %s: %v: %s", line, err, &p.stderr)
			}
		}
		screen, shown := openScreen(t)
		var piped strings.Builder
		run(screen)
		run(&piped)
		if got := shown(); got != want.terminal || piped.String() != want.pipe {
			t.Errorf("rc %s: %q on a terminal and %q in a pipe, want %q", line, got, &piped, want)
		}
	}
}
