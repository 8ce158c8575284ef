package job

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/files/worktree"
	"rcd/internal/net/pki"
	"rcd/model"
	"rcd/wire"
)

// volumeProject is a checkout of the user ann, with a cluster that only identifies itself.
type volumeProject struct {
	t       *testing.T
	root    string
	entries []string // of .rc.yaml
	cluster Cluster
	// stableID is what /v1/whoami reports.
	stableID string
	requests atomic.Int32
	warnings []string
}

func newVolumeProject(t *testing.T, entries ...string) *volumeProject {
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "XDG_STATE_HOME"} {
		t.Setenv(name, t.TempDir())
	}
	p := &volumeProject{t: t, root: localpath.Real(t.TempDir()), entries: entries, stableID: "first"}
	p.cluster.Client = clientOf(t, 0, func(w http.ResponseWriter, r *http.Request) {
		p.requests.Add(1)
		w.Header().Set("Content-Type", "application/json")
		id := map[string]string{"/v1/whoami": p.stableID}[r.URL.Path]
		_, _ = fmt.Fprintf(w, `{"name": "ann", "leader": "c1", "cluster_id": %q}`, id)
	})
	p.cluster.Events = func(e Event) { p.warnings = append(p.warnings, fmt.Sprint(e)) }
	writeVolumes(t, p.root, entries...)
	return p
}

// writeVolumes writes a .rc.yaml whose defaults have these volumes.
func writeVolumes(t *testing.T, root string, entries ...string) {
	t.Helper()
	text := "defaults:\n  sync: .\n"
	if len(entries) > 0 {
		text += "  volume:\n"
	}
	for _, entry := range entries {
		text += fmt.Sprintf("    - %q\n", entry)
	}
	if err := os.WriteFile(filepath.Join(root, project.FileName), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func parseEntry(t *testing.T, text string) model.Volume {
	t.Helper()
	if v, ok := volumeentry.ParseDeclaration(text); ok {
		return v
	}
	v, err := model.ParseVolume(text)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func (p *volumeProject) list(entries ...string) (all model.Volumes, sources volumeentry.Sources) {
	sources = volumeentry.Sources{}
	for _, text := range entries {
		v := parseEntry(p.t, text)
		all = append(all, v)
		sources[v.Path] = volumeentry.Source{Slot: volumestate.Slot{Checkout: p.root, Path: v.Path}, Declared: volumeentry.IsDeclaration(v)}
	}
	return all, sources
}

func (p *volumeProject) store() *volumestate.Store {
	store, err := p.cluster.VolumeState(p.t.Context(), "")
	if err != nil {
		p.t.Fatal(err)
	}
	return store
}

func (p *volumeProject) place(location string) {
	v := parseEntry(p.t, location)
	err := p.store().UpdateCheckout(p.t.Context(), p.root, func(c *volumestate.Checkout) {
		c.Place(volumestate.Slot{Checkout: p.root, Path: v.Path}, v, volumestate.Created)
	})
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *volumeProject) updateCopies(dir string, change func(*volumestate.Copies)) {
	if err := p.store().UpdateCopies(p.t.Context(), dir, change); err != nil {
		p.t.Fatal(err)
	}
}

// submits prepares a submission with the given --volume flags, and checks that its volume list or
// its error contains want. If again is not nil, the submission repeats that job instead.
func (p *volumeProject) submits(want string, again *Again, flags ...string) {
	p.t.Helper()
	writeVolumes(p.t, p.root, p.entries...)
	r := p.cluster.Track(p.t.Context(), "ann")
	r.Files, p.warnings = p.root, nil
	var err error
	if again != nil {
		if again.Mirror == nil {
			r.Files = ""
		}
		r.again, err = again, r.inheritVolumes(again, again.job)
	} else if err = r.UseProjectVolumes(); err == nil {
		r.Volumes, err = volumeentry.ApplyFlags(r.Volumes, r.VolumeSources, flags, p.root, p.root)
	}
	o, refusal := r.withVolumes(client.SubmitOptions{})
	got := volumeentry.List(o.Volumes)
	if err = cmp.Or(err, refusal); err != nil {
		got = err.Error()
	}
	if !strings.Contains(got, want) {
		p.t.Errorf("got %s, want %s", got, want)
	}
}

func (p *volumeProject) warned(want string) {
	p.t.Helper()
	if got := strings.Join(p.warnings, "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
		p.t.Errorf("got the warnings %q, want %q", got, want)
	}
}

const (
	ownDir      = "rc-volumes/{user}/p/data"
	expandedDir = "rc-volumes/ann/p/data"
)

func TestADeclaredVolumeNeedsALocationInItsCheckout(t *testing.T) {
	p := newVolumeProject(t, "data:ro")
	p.submits(`no volume for "data"`, nil)
	p.submits("data=/flag", nil, "data=/flag")
	p.place("data=box:" + ownDir)
	p.requests.Store(0)
	p.submits("data=box:"+expandedDir+":ro", nil)
	if n := p.requests.Load(); n != 1 {
		t.Errorf("locating took %d requests, want 1", n)
	}
	p.stableID = "second"
	p.submits(`no volume for "data"`, nil)

	// A renamed checkout keeps its volume.
	p.stableID = "first"
	renamed := filepath.Join(localpath.Real(t.TempDir()), "renamed")
	if err := os.Rename(p.root, renamed); err != nil {
		t.Fatal(err)
	}
	p.root = renamed
	p.submits("data=box:"+expandedDir+":ro", nil)

	// A checkout that moves to another file system gets a new inode number. It does not keep its
	// volume automatically, but rc suggests attaching it.
	p.root = filepath.Join(localpath.Real(t.TempDir()), "moved")
	if err := cmp.Or(os.CopyFS(p.root, os.DirFS(renamed)), os.RemoveAll(renamed)); err != nil {
		t.Fatal(err)
	}
	p.submits("rc volume add data --attach box:"+expandedDir, nil)
}

func TestJobsUseOnlyCurrentCopies(t *testing.T) {
	for _, entry := range []string{"data:ro", "data=a,b:" + ownDir + ":ro"} {
		p := newVolumeProject(t, entry)
		p.place("data=a,b:" + ownDir)
		earlier := &Again{job: &wire.Job{Volumes: model.Volumes{parseEntry(t, "data=a,b:"+expandedDir+":ro")}}}
		for _, step := range []struct {
			change func(*volumestate.Copies)
			want   string
		}{
			{func(c *volumestate.Copies) { c.Outdated = []string{"a"} }, "data=b:"},
			{func(c *volumestate.Copies) { c.Outdated = []string{"a", "b"} }, "rc volume sync data"},
			{func(c *volumestate.Copies) { c.MoveTo([]string{"a", "b"}, []string{"c"}) }, "data=c:"},
		} {
			p.updateCopies(expandedDir, step.change)
			p.submits(step.want, nil)
			p.submits(step.want, earlier)
			p.submits("data=a:", nil, "data=a:"+ownDir)
		}
	}
}

func TestAJobAvoidsACopyThatMissedTheLastSync(t *testing.T) {
	p := newVolumeProject(t, "data=a,b:"+ownDir+":ro")
	for _, step := range []struct {
		synced []string
		want   string
	}{{nil, "data=a,b:"}, {[]string{"a"}, "data=a:"}, {[]string{"a", "b"}, "data=a,b:"}, {[]string{"c"}, "rc volume sync data"}} {
		p.updateCopies(expandedDir, func(c *volumestate.Copies) { c.Synced = step.synced })
		p.submits(step.want, nil)
	}
	p.updateCopies(expandedDir, func(c *volumestate.Copies) { c.MarkCurrent("b") })
	p.submits("data=b:", nil)

	p.entries = []string{"data=" + ownDir + ":ro"} // on every host
	p.updateCopies(expandedDir, func(c *volumestate.Copies) { c.Synced, c.Outdated = []string{"a", "b"}, []string{"a"} })
	p.submits("data=b:", nil)
}

func TestAModeFromAnotherBranchCannotMakeCopiesDiverge(t *testing.T) {
	p := newVolumeProject(t, "data:rw")
	p.place("data=a,b:" + ownDir)
	p.submits("rc volume add data --rw --on a", nil)
}

func TestARepeatUsesTheVolumesOfTheUploadedCheckout(t *testing.T) {
	p := newVolumeProject(t)
	p.place("data=box:" + ownDir)
	_, sources := p.list("data:rw") // as from a profile
	again := &Again{origin: origin{Sync: p.root, Sources: sources}, job: &wire.Job{Volumes: model.Volumes{parseEntry(t, "data=box:"+expandedDir)}}}
	p.submits("data=box:"+expandedDir, again)
	p.warned("")
	p.place("data=box:/new")
	p.submits("data=box:"+expandedDir, again)
	p.warned("added or changed")

	again.Mirror = new(true)
	p.submits("data=box:/new", again)
	p.root = localpath.Real(t.TempDir())
	p.submits(`no volume for "data"`, again)
}

func TestARepeatWarnsOfAVolumeThatIsNotThisCheckouts(t *testing.T) {
	p := newVolumeProject(t, "data:rw")
	p.place("data=box:" + ownDir)
	_, sources := p.list(p.entries...)
	again := &Again{origin: origin{Sync: p.root, Volumes: p.entries, Sources: sources}, job: &wire.Job{Volumes: model.Volumes{parseEntry(t, "data=box:"+expandedDir)}}}
	original := p.root
	p.root = localpath.Real(t.TempDir())
	t.Chdir(p.root)
	p.submits("data=box:"+expandedDir, again)
	p.warned("was submitted from " + original)

	// Only a flag for the same path silences the warning about a replaced volume.
	p.root = original
	p.place("data=box:/new")
	again.Volumes = []string{"cache=/cache"}
	p.submits("data=box:"+expandedDir, again)
	p.warned("added or changed")
	again.Volumes = []string{"data=/flag"}
	p.submits("data=/flag", again)
	p.warned("")
}

func TestACheckoutIsWarnedOnceOfASharedWritableEntry(t *testing.T) {
	p := newVolumeProject(t, "data=box:"+ownDir, "set=/nfs/set:ro")
	p.submits("data=box:", nil, "data=box:"+ownDir)
	p.warned("")
	p.submits("data=box:", nil)
	p.warned("rc volume add data --convert")
	p.submits("data=box:", nil)
	p.warned("")
}

func TestLocationsSurviveANewClusterIDOrANewCA(t *testing.T) {
	p := newVolumeProject(t, "data:ro")
	p.cluster.Config.Pin = pki.Pin{1}
	p.place("data=box:" + ownDir)
	p.stableID = "second" // the stored key of a CA takes precedence
	p.submits("data=box:", nil)
	p.stableID, p.cluster.Config.Pin = "first", pki.Pin{2} // a new CA
	p.submits("data=box:", nil)
}

func TestOnlyLiveVolumesOfTheSameRepositoryAndPathAreOffered(t *testing.T) {
	p := newVolumeProject(t)
	p.place("data=a:" + ownDir) // host a no longer has it
	_, repository := worktree.Identity(t.Context(), p.root)
	parent := "rc-volumes/ann/p" + volumeentry.HashSuffix(repository)
	live := func(dir string, used int64) wire.StoredVolume {
		return wire.StoredVolume{Dir: dir, State: wire.VolumeLive, LastUsedAt: time.Unix(used, 0)}
	}
	stored := []wire.HostVolumes{
		{Host: "a", State: wire.InventoryComplete, Volumes: []wire.StoredVolume{
			live(parent+"/data", 1), live(parent+"-newest/data", 2), live(parent+"-newest/metadata", 3), live("rc-volumes/ann/p-000000/data", 3),
			{Dir: parent + "-partly/data", State: wire.VolumeIncomplete},
		}},
		{Host: "b", State: wire.InventoryComplete, Volumes: []wire.StoredVolume{live(parent+"/data", 1)}},
	}
	check := func(want ...string) {
		t.Helper()
		var got []string
		for _, a := range findAttachable(t.Context(), p.store(), volumestate.Slot{Checkout: p.root, Path: "data"}, stored) {
			got = append(got, a.Location())
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	check("a:"+parent+"-newest/data", "a,b:"+parent+"/data")
	stored = []wire.HostVolumes{{Host: "a", State: wire.InventoryHostAway}}
	check("a:" + expandedDir)
}
