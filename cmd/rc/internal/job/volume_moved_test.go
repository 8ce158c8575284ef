package job

import (
	"maps"
	"os"
	"path/filepath"
	"testing"

	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/wire"
)

func TestOnlyARelocatedVolumeHasMoved(t *testing.T) {
	const named, declared = "out=box:{user}/out", "out:outputs"
	for name, c := range map[string]struct {
		used, submitted, current, location string
		want                               bool
	}{
		"unchanged":           {"out=box:ann/out", named, named, "", false},
		"another host":        {"out=box:ann/out", named, "out=far:{user}/out", "", true},
		"another directory":   {"out=box:ann/out", named, "out=/nfs/out", "", true},
		"array member":        {"out=box:ann/out/a-1/j-2", named, "out=far:{user}/out", "", true},
		"additional host":     {"out=box:ann/out", named, "out=box,far:{user}/out", "", false},
		"removed":             {"out=box:ann/out", named, "data=far:data", "", false},
		"set by a flag":       {"out=box:trial", named, "out=far:{user}/out", "", false},
		"converted":           {"out=box:ann/out", named, declared, named, false},
		"declared":            {"out=box:ann/out", declared, declared, named, false},
		"on another branch":   {"out=box:ann/out", declared, "data:ro", named, false},
		"forgotten":           {"out=box:ann/out", declared, declared, "", true},
		"attached to another": {"out=box:ann/out", declared, declared, "out=box:{user}/new", true},
	} {
		p := newVolumeProject(t)
		j := &wire.Job{ID: "j-1", Submitter: "ann"}
		_, sources := p.list(c.submitted)
		maps.DeleteFunc(sources, func(_ string, from volumeentry.Source) bool { return !from.Declared })
		origin{Sync: p.root, Volumes: []string{c.submitted}, Sources: sources}.write(j.ID, j.SubmittedAt)
		writeVolumes(t, p.root, c.current)
		if c.location != "" {
			p.place(c.location)
		}
		if got, err := p.cluster.VolumeMoved(t.Context(), j, parseEntry(t, c.used)); got != c.want || err != nil {
			t.Errorf("%s: got %v and %v, want %v", name, got, err, c.want)
		}
	}
}

func TestDamagedStateDoesNotPassForAnUnchangedLocation(t *testing.T) {
	p := newVolumeProject(t, "out:outputs")
	j := &wire.Job{ID: "j-1", Submitter: "ann"}
	_, sources := p.list(p.entries...)
	origin{Sync: p.root, Volumes: p.entries, Sources: sources}.write(j.ID, j.SubmittedAt)
	p.place("out=box:{user}/new")
	files, err := filepath.Glob(filepath.Join(os.Getenv("XDG_STATE_HOME"), "rc/volumes/*/*.checkout"))
	if err != nil || len(files) != 1 {
		t.Fatalf("found %q and %v, want one state file", files, err)
	}
	if err := os.Truncate(files[0], 5); err != nil {
		t.Fatal(err)
	}
	if _, err := p.cluster.VolumeMoved(t.Context(), j, parseEntry(t, "out=box:ann/old")); err == nil {
		t.Error("got no error")
	}
}
