package workdir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
)

// shell runs a script in the directory of a job.
func (h *host) shell(j Job, script string) {
	h.t.Helper()
	cmd := exec.CommandContext(h.t.Context(), "sh", "-ec", script)
	cmd.Dir = h.Path(j)
	if out, err := cmd.CombinedOutput(); err != nil {
		h.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// submit returns a job whose directory has the files that a script has made.
func (h *host) submit(number uint64, script string) Job {
	h.t.Helper()
	j := Job{Cluster: "c", Number: number}
	h.must(h.Create(h.t.Context(), j))
	h.shell(j, script)
	h.must(h.RecordCopied(h.t.Context(), j))
	return j
}

// listed returns the results of a job, with / after a directory, @ after a link, and = after what it has only received.
func (h *host) listed(j Job, paths ...string) string {
	h.t.Helper()
	return h.selected(j, Selection{Paths: paths})
}

func (h *host) selected(j Job, s Selection) string {
	h.t.Helper()
	var all []string
	for e, err := range h.Results(h.t.Context(), j, s) {
		h.must(err)
		name := string(e.Path) + map[bundle.Type]string{bundle.Dir: "/", bundle.Link: "@"}[e.Type]
		if e.Received {
			name += "="
		}
		all = append(all, name)
	}
	return strings.Join(all, " ")
}

func TestResultsAreWhatAJobHasCreatedOrChanged(t *testing.T) {
	for _, c := range []struct{ name, script, paths, want string }{
		{"nothing", "cat main.py src/a >/dev/null; rm src/b", "", ""},
		{"order", "mkdir out out.d; touch out/x out-1 src/new", "", "out/ out/x out-1 out.d/ src/= src/new"},
		{"same size and time", "cp -p src/a t; printf 'b\\n' >src/a; touch -r t src/a; rm t", "", "src/= src/a"},
		{"mode", "chmod +x main.py", "", "main.py"},
		{"renamed directory", "mv src lib", "", "lib/ lib/a lib/b"},
		{"file for a directory", "rm -r src; touch src", "", "src"},
		{"links and pipes", "ln -s /etc etc; ln -s src/a a; mkfifo pipe", "", "a@ etc@"},
		{"caches", "mkdir src/__pycache__ env t; touch src/__pycache__/a env/pyvenv.cfg t/CACHEDIR.TAG t/x", "", ""},
		{"a mark at the top", "touch pyvenv.cfg model", "", "model pyvenv.cfg"},
		{"narrowed", "mkdir -p a/b a/c ab; touch a/b/x a/c/x a/x ab/x log", "a/b log none", "a/ a/b/ a/b/x log"},
		{"narrowed to nothing", "mkdir a; touch a/x", "a/b src", ""},
		{"all", "mkdir __pycache__; touch x", ".", "x"},
		{"through a link", "ln -s /etc out", "out/passwd", ""},
		{"named in a cache", "mkdir t; touch t/CACHEDIR.TAG t/bin t/x", "t/bin", "t/ t/bin"},
	} {
		h := newHost(t, 1000)
		j := h.submit(1, "mkdir src; echo a >src/a; echo b >src/b; touch main.py")
		h.shell(j, c.script)
		h.restart("boot 1")
		if got := h.listed(j, strings.Fields(c.paths)...); got != c.want {
			t.Errorf("%s: the results are %q, want %q", c.name, got, c.want)
		}
	}
}

func TestResultsAreKnownWithoutACompleteBaseline(t *testing.T) {
	h := newHost(t, 1000)
	b := h.bundle(1, "a", 1)
	h.run(b, "a", 1)
	h.shell(b.Job, "touch new")
	if got := h.listed(b.Job); got != "new" {
		t.Errorf("the results are %q", got)
	}
	h.must(os.Truncate(originFile(h.Path(b.Job))+baselineSuffix, 20))
	if got := h.listed(b.Job); got != "data new" {
		t.Errorf("with a damaged baseline, the results are %q", got)
	}
	removeRecords(h.Path(b.Job)) // as an earlier build leaves it
	if got := h.listed(b.Job); got != "new" {
		t.Errorf("without a baseline, the results are %q", got)
	}
}

func TestRemovingAllButTheResultsKeepsThemStored(t *testing.T) {
	h := newHost(t, 1000)
	j := h.submit(1, "mkdir src lib; touch src/a lib/b main.py")
	h.shell(j, "mkdir -p out/__pycache__ tmp; touch src/new out/x out/__pycache__/y tmp/z")
	dir, paths := h.Path(j), Selection{Paths: []string{"out", "src", "lib"}}
	v, err := h.versionOf(t.Context(), dir, paths)
	h.must(err)
	if h.isStored(t.Context(), dir, model.PartPaths) {
		t.Error("stored without a mark")
	}
	h.must(h.markStored(dir, v))
	var others []string
	for path, err := range h.nonResults(t.Context(), dir, paths) {
		h.must(errors.Join(err, os.RemoveAll(filepath.Join(dir, path))))
		others = append(others, path)
	}
	if got, want := strings.Join(others, " "), "lib/b lib main.py out/__pycache__ src/a tmp"; got != want || !h.isStored(t.Context(), dir, model.PartPaths) {
		t.Errorf("removed %q, want %q; stored: %v", got, want, h.isStored(t.Context(), dir, model.PartPaths))
	}
	h.shell(j, "echo >out/x")
	if h.isStored(t.Context(), dir, model.PartPaths) {
		t.Error("stored after a change")
	}
}

func TestResultsAreReadAsTheUserOfTheJob(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	h := newHost(t, 1000)
	h.must(errors.Join(os.Chmod(h.base, 0o711), os.Chmod(filepath.Dir(h.base), 0o711)))
	j := Job{Cluster: "c", Number: 1, User: &unpack.Owner{UID: 65534, GID: 65534}}
	h.must(h.Create(t.Context(), j))
	h.shell(j, "touch a; mkdir -m 700 secret; touch secret/b")
	var last error
	for e, err := range h.Results(t.Context(), j, Selection{}) {
		last = err
		if string(e.Path) == "secret/b" || os.Geteuid() != 0 {
			t.Errorf("got %q as user %d", e.Path, os.Geteuid())
		}
	}
	if !errors.Is(last, fs.ErrPermission) {
		t.Errorf("the last error is %v", last)
	}
}

// Unpack is Prepare without its report.
func (h *host) Unpack(ctx context.Context, b Bundle) error {
	_, err := h.Prepare(ctx, b)
	return err
}

func TestResultsAreNotStoredInARestoredTable(t *testing.T) {
	h := newHost(t, 1000)
	h.shell(h.submit(1, "touch a"), "touch b")
	h.store(1)
	restored := Table{h.Table().Cluster, h.Table().Generation + 1}
	h.Table = func() Table { return restored }
	if h.isStored(t.Context(), h.dir(1), model.PartPaths) {
		t.Error("the mark of the earlier table counts")
	}
}

func TestAFileWithSeveralNamesCountsOnceIfAllAreInTheDirectory(t *testing.T) {
	h := newHost(t, 1000)
	h.shell(h.submit(1, "true"), "echo >a; ln a b; echo >c; ln c ../outside")
	if got := sizeBelow(t.Context(), h.dir(1)); got.Files != 1 || got.Bytes == 0 {
		t.Errorf("the removal frees %+v, want one file", got)
	}
}

func TestEachResultIsInOnePart(t *testing.T) {
	h := newHost(t, 1000)
	j := h.submit(1, "touch main.py")
	h.shell(j, "mkdir -p a/out env t u; touch a/out/x a/out/y env/pyvenv.cfg t/CACHEDIR.TAG t/bin u/ckpt")
	for _, c := range []struct {
		paths, only string
		want        [3]string // by part
	}{
		{"a/out/x a/out/y t/bin", "", [3]string{"a/ a/out/ a/out/x a/out/y t/ t/bin", "u/ u/ckpt", "a/ a/out/ a/out/x a/out/y t/ t/bin u/ u/ckpt"}},
		{"a/out/x", "a env", [3]string{"a/ a/out/ a/out/x", "a/ a/out/ a/out/y", "a/ a/out/ a/out/x a/out/y"}},
		{"", "a/out/y", [3]string{"a/ a/out/ a/out/y", "", "a/ a/out/ a/out/y"}},
		{".", "u", [3]string{"u/ u/ckpt", "", "u/ u/ckpt"}},
	} {
		for part, want := range c.want {
			s := Selection{Paths: strings.Fields(c.paths), Part: model.Part(part), Only: strings.Fields(c.only)}
			if got := h.selected(j, s); got != want {
				t.Errorf("%+v selects %q, want %q", s, got, want)
			}
		}
	}
}

func TestEachPartIsStoredByItself(t *testing.T) {
	h := newHost(t, 1000)
	j := h.submit(1, "true")
	after := func(script string, want [3]bool, store ...model.Part) {
		t.Helper()
		h.shell(j, script)
		for _, part := range store {
			v, err := h.versionOf(t.Context(), h.dir(1), Selection{Paths: []string{"out"}, Part: part})
			h.must(errors.Join(err, h.markStored(h.dir(1), v)))
		}
		for part := range want {
			if got := h.isStored(t.Context(), h.dir(1), model.Part(part)); got != want[part] {
				t.Errorf("after %q, part %d is stored: %v", script, part, got)
			}
		}
	}
	after("touch out", [3]bool{true, false, true}, model.PartPaths)
	after("touch ckpt", [3]bool{true, false, false})
	after("echo >ckpt", [3]bool{true, true, true}, model.PartRest)
	after("echo >out", [3]bool{false, true, false})

	v, err := h.versionOf(t.Context(), h.dir(1), Selection{Paths: []string{"out"}})
	h.must(err)
	table, err := json.Marshal(h.Table())
	h.must(err)
	old := fmt.Appendf(nil, `{"paths":["out"],"stamps":%q,"table":%s}`, v.Stamps, table)
	h.must(os.WriteFile(originFile(h.dir(1))+storedSuffix, old, 0o600))
	after(": the mark of an earlier build", [3]bool{true, false, false})
}
