package workdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"rcd/internal/files/bundle/pack"
	"rcd/model"
	"rcd/wire"
)

func TestOnlyALogMayGrowDuringASave(t *testing.T) {
	for _, c := range []struct {
		name, before, during string
		saved                bool
	}{
		{"text", `printf '\033[1mlöss\r\n' >f`, "echo 2 >>f", true},
		{"long text", "seq 50000 >f", "seq 50000 >>f", true},
		{"empty log", "touch f", "echo 1 >>f", true},
		{"events", `printf '\0' >events.out.tfevents.1`, `printf '\0' >>events.out.tfevents.1`, true},
		{"lines of JSON", "echo {} >f.json", "echo {} >>f.json", true},
		{"half of a JSON object", "echo { >f.json", "echo } >>f.json", false},
		{"checkpoint", `printf 'PK\3\4' >f`, "echo 2 >>f", false},
		{"empty checkpoint", "touch f", `printf '\0' >>f`, false},
		{"checkpoint with a header", "seq 50000 >f", `printf '\0' >>f`, false},
		{"longer text", "echo 9 >f", "echo 10 >f", false},
		{"shorter text", "seq 2 >f", "seq 1 >f", false},
		{"replaced", "seq 1 >f", "seq 2 >g; mv g f", false},
	} {
		h := newHost(t, 1000)
		j, a := h.submit(1, "true"), Attempt{Cluster: "c", Number: 1}
		h.shell(j, c.before)
		final, err := h.Snapshot(t.Context(), a, Selection{}, 0)
		h.must(err)
		live, err := h.LiveSnapshot(t.Context(), a, Selection{}, 0)
		h.must(err)
		h.shell(j, c.during)
		if err := live.Verify(t.Context()); (err == nil) != c.saved || (err != nil && !errors.Is(err, pack.ErrChanged)) {
			t.Errorf("%s: the error is %v; want a save: %v", c.name, err, c.saved)
		}
		if err := final.Verify(t.Context()); !errors.Is(err, pack.ErrChanged) {
			t.Errorf("%s: after the end of the job, the error is %v", c.name, err)
		}
	}
}

// resumeFrom makes the directory of a job with all results of another one.
func (h *host) resumeFrom(source uint64, b Bundle) model.Prepared {
	h.t.Helper()
	b.Layers = func(context.Context) (wire.Layers, error) {
		return wire.Layers{Layers: []model.Layer{{Own: true, Parts: []model.LayerPart{{Directory: source}}}}}, nil
	}
	prepared, err := h.Prepare(h.t.Context(), b)
	h.must(err)
	return prepared
}

func TestALinkIntoTheDirectoryLeadsIntoTheNextOne(t *testing.T) {
	h := newHost(t, 1000)
	alias := filepath.Join(t.TempDir(), "alias")
	h.must(os.Symlink(h.base, alias))
	h.DataDir = alias
	first, next := h.submit(1, "mkdir out"), h.bundle(2, "a", 1)
	dir := h.Path(first)
	resolved, err := filepath.EvalSymlinks(dir)
	h.must(err)
	cases := [][2]string{
		{dir + "/out/epoch7", "epoch7"}, {resolved + "/out//epoch7/", "epoch7"}, {dir + "/ckpt/a", "../ckpt/a"},
		{dir, ".."}, {dir + "/out", "."}, {dir + "/link/../a", "../link/../a"},
		{dir + "0/a", dir + "0/a"}, {dir + "/../a", dir + "/../a"}, {"/data", "/data"}, {"./a", "./a"},
	}
	for i, c := range cases {
		h.must(os.Symlink(c[0], fmt.Sprint(dir, "/out/", i)))
	}
	h.resumeFrom(1, next)
	for i, c := range cases {
		if got, err := os.Readlink(fmt.Sprint(h.Path(next.Job), "/out/", i)); got != c[1] {
			t.Errorf("the link to %q leads to %q, error %v; want %q", c[0], got, err, c[1])
		}
	}
}

func TestAJobThatContinuesFindsTheTimesOfItsDirectories(t *testing.T) {
	h := newHost(t, 1000)
	h.shell(h.submit(1, "mkdir out"), `cd out; mkdir c-500 c-1000 c-1500; touch c-500/w c-1000/w c-1500/w
		touch -d 2020-01-01 c-500; touch -d 2020-01-02 c-1000; touch -d 2020-01-03 c-1500; touch -d 2020-01-04 .`)
	for job := uint64(2); job <= 3; job++ {
		next := h.bundle(job, "a", 1)
		h.resumeFrom(job-1, next)
		h.shell(next.Job, `ls -t out | xargs | grep -x "c-1500 c-1000 c-500"; date -r out +%F | grep 2020-01-04`)
	}
}

func TestHolesStayHoles(t *testing.T) {
	const write = `for at in 0 4095 1048570 3000000; do echo data$at | dd of=$file bs=1 seek=$at conv=notrunc; done; truncate -s 5000001 $file`
	for _, host := range []string{"", "another"} {
		source, h := newHost(t, 1000), newHost(t, 1000)
		next := h.bundle(2, "a", 1)
		if host == "" {
			source = h
		}
		source.shell(source.submit(1, "true"), "file=buffer; "+write)
		next.ReadServed, next.Progress = source.ServePart, func(wire.Fetch) {}
		next.Layers = func(context.Context) (wire.Layers, error) {
			return wire.Layers{Layers: []model.Layer{{Own: true, Parts: []model.LayerPart{{Directory: 1, Host: host}}}}}, nil
		}
		_, err := h.Prepare(t.Context(), next)
		h.must(err)
		h.shell(next.Job, "file=same; "+write+"; cmp buffer same; test $(du -k buffer | cut -f1) -le $(du -k same | cut -f1)")
	}
}

func TestAnEditWinsOverAFileThatTheJobHasNotWritten(t *testing.T) {
	for _, c := range []struct {
		script, check string
		editWins      bool
	}{
		{"chmod +x data", "test -x data", true},
		{"touch -d 2020-01-01 old; touch data", "test data -nt old", true},
		{"ln data other", "cmp data other", true},
		{"cp data new; chmod +x new; mv new data", "test -x data", true},
		{"printf x | dd of=data bs=1 seek=100000 conv=notrunc", "grep -q x data", false},
	} {
		h := newHost(t, 1000)
		first, same := h.bundle(1, "a", 2), h.bundle(2, "a", 2)
		h.run(first, "a", 2)
		h.shell(first.Job, c.script)
		if prepared := h.resumeFrom(1, same); prepared.Replaced != 0 {
			t.Errorf("%s: %d files are replaced, although the submit has no edit", c.script, prepared.Replaced)
		}
		h.shell(same.Job, c.check)
		for source := uint64(1); source <= 2; source++ {
			edited := h.bundle(2+source, "b", 1)
			prepared := h.resumeFrom(source, edited)
			got, err := os.ReadFile(filepath.Join(h.Path(edited.Job), "data"))
			h.must(err)
			if won := bytes.Equal(got, contents("b", 1)); won != c.editWins || won != (prepared.Replaced == 0) {
				t.Errorf("%s: after job %d, the edit wins: %v, and %d files are replaced", c.script, source, won, prepared.Replaced)
			}
		}
	}
}

func TestAnEditWinsOverAModeWithoutTheCache(t *testing.T) {
	h := newHost(t, 1000)
	h.shell(h.submit(1, "touch data"), "chmod +x data")
	edited := h.bundle(2, "b", 1)
	h.resumeFrom(1, edited)
	h.shell(edited.Job, "test -s data")
}
