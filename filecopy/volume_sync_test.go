//go:build linux

package filecopy

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/files/volumedir"
)

// syncedVolume pairs the host directory of testVolume with the local directory from which it was
// filled.
type syncedVolume struct {
	t           *testing.T
	host, local string
}

// script runs shell commands in a directory. File timestamps have a coarse resolution, so it then
// sleeps briefly to give later changes a different time.
func (v syncedVolume) script(dir, commands string) {
	v.t.Helper()
	cmd := exec.Command("sh", "-ec", commands+"\nsleep 0.02")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		v.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
}

func (v syncedVolume) source(id string) *VolumeSource {
	s := &VolumeSource{ID: id, Dir: v.local, Tree: treeOf(v.t, v.local), Changed: map[string]int64{}}
	for name := range s.Tree {
		info, err := os.Lstat(filepath.Join(v.local, name))
		must(v.t, err)
		s.Changed[name] = changeTime(info)
	}
	return s
}

func seedForSync(t *testing.T, withManifest bool) syncedVolume {
	v := syncedVolume{t, filepath.Join(volumeHome(t), testVolume), t.TempDir()}
	v.script(v.local, "mkdir train val; printf a >train/a; printf b >train/b; printf c >val/c; printf cat >labels; ln -s labels link")
	var o Options
	if withManifest {
		o.Source = v.source("first")
	}
	_, err := seedUntil(t, false, v.local, treeOf(t, v.local), o)
	must(t, err)
	return v
}

// call runs SyncVolume over a connection that breaks after 2 MB if cut is set.
func (v syncedVolume) call(id string, how SyncOptions, cut bool) (SyncPlan, int64, error) {
	here, there := net.Pipe()
	if cut {
		here = &cutting{here, 2e6}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = Serve(v.t.Context(), there) // the client receives the same error
	}()
	defer func() { <-ended }()
	return SyncVolume(v.t.Context(), here, testVolume, v.source(id), how, Options{})
}

func (v syncedVolume) preview(id string, how SyncOptions) SyncPlan {
	v.t.Helper()
	before := v.contents()
	plan, _, err := v.call(id, how, false)
	must(v.t, err)
	if after := v.contents(); after != before {
		v.t.Fatalf("a preview changed the volume from %q to %q", before, after)
	}
	return plan
}

func (v syncedVolume) sync(id string, how SyncOptions) (SyncPlan, int64) {
	v.t.Helper()
	how.Approved = new(v.preview(id, how))
	plan, sent, err := v.call(id, how, false)
	must(v.t, err)
	if volumedir.IsHalfSynced(v.host) {
		v.t.Error("a complete sync left its marker")
	}
	return plan, sent
}

func (v syncedVolume) contents() string {
	var all []string
	must(v.t, filepath.WalkDir(v.host, func(name string, d fs.DirEntry, err error) error {
		below := strings.TrimPrefix(name, v.host+"/")
		switch {
		case err != nil, name == v.host:
		case d.IsDir():
			all = append(all, below+"/")
		case d.Type() == fs.ModeSymlink:
			to, _ := os.Readlink(name)
			all = append(all, below+">"+to)
		default:
			data, _ := os.ReadFile(name)
			all = append(all, fmt.Sprintf("%s=%.8s", below, data))
		}
		return err
	}))
	return strings.Join(all, " ")
}

func planText(p SyncPlan) string {
	var parts []string
	for _, part := range []struct {
		name  string
		count int
	}{{"add", p.Added.Count}, {"replace", p.Replaced.Count}, {"delete", p.Deleted.Count}, {"renamed", p.Renamed},
		{"foreign", p.Foreign.Count}, {"kept", p.Kept.Count}, {"spared", p.Spared.Count}, {"linked", p.Linked.Count}} {
		if part.count > 0 {
			parts = append(parts, fmt.Sprint(part.name, " ", part.count))
		}
	}
	if p.OtherSource {
		parts = append(parts, "other")
	}
	return strings.Join(parts, ", ")
}

func TestASyncAppliesLocalChangesAndKnowsWhatJobsWrote(t *testing.T) {
	const (
		top   = "labels=cat link>labels "
		train = "train/ train/a=a train/b=b "
		val   = "val/ val/c=c"
		dog   = "labels=dog link>labels " + train + val
	)
	for name, c := range map[string]struct {
		// local and job are shell scripts. local edits the local directory first, and job then
		// edits the host's copy, as a job would.
		local, job string
		how        SyncOptions
		noManifest bool
		plan, want string
	}{
		"nothing":             {want: top + train + val},
		"the same size":       {local: "printf dog >labels", plan: "replace 1", want: dog},
		"an older time":       {local: "printf dog >labels; touch -d 2001-01-01 labels", plan: "replace 1", want: dog},
		"the same time":       {local: "printf dog >new; touch -r labels new; mv new labels", plan: "replace 1", want: dog},
		"a moved file":        {local: "mv train/b val", plan: "add 1, delete 1, renamed 1", want: top + "train/ train/a=a val/ val/b=b val/c=c"},
		"directories":         {local: "rm -r train; mkdir x", plan: "delete 2", want: top + val + " x/"},
		"a link":              {local: "ln -sfn val link", plan: "replace 1", want: "labels=cat link>val " + train + val},
		"read-only":           {local: "rm train/a; printf x >train/b", job: "chmod 555 train", plan: "replace 1, delete 1", want: top + "train/ train/b=x " + val},
		"file to directory":   {local: "rm labels link; mkdir labels link; printf x >link/c", plan: "add 1, delete 2", want: "labels/ link/ link/c=x " + train + val},
		"directory to file":   {local: "rm -r train; printf xx >train", plan: "add 1, delete 2", want: top + "train=xx " + val},
		"a cache":             {local: "rm -r train", job: "printf j >train/cache", plan: "delete 2", want: top + "train/ train/cache=j " + val},
		"a cache in the way":  {local: "rm -r train; printf xx >train", job: "printf j >train/cache", plan: "add 1, delete 3, foreign 1", want: top + "train=xx " + val},
		"a job's link":        {job: "rm -r train; ln -s val train", plan: "add 2, delete 1, foreign 1", want: top + train + val},
		"a job's deletion":    {job: "rm labels", plan: "add 1", want: top + train + val},
		"a job's edit":        {job: "printf dog >labels", plan: "kept 1", want: dog},
		"restoring":           {job: "printf dog >labels", how: SyncOptions{Restore: true}, plan: "replace 1, foreign 1", want: top + train + val},
		"both edit":           {local: "printf dog >labels", job: "printf job >labels", plan: "replace 1, foreign 1", want: dog},
		"both add":            {local: "printf x >x", job: "printf job >x", plan: "replace 1, foreign 1", want: top + train + val + " x=x"},
		"deleting job's edit": {local: "rm val/c", job: "printf job >val/c", plan: "delete 1, foreign 1", want: top + train + "val/"},
		"no deletion":         {local: "rm -r train; printf dog >labels", how: SyncOptions{NoDelete: true}, plan: "replace 1, spared 2", want: dog},
		"a link's directory":  {local: "ln -s /disk far; printf dog >labels", job: "mkdir far; printf j >far/x", how: SyncOptions{Restore: true}, plan: "replace 1, linked 1", want: "far/ far/x=j " + dog},
		"a link's file":       {local: "ln -s ../disk far", job: "printf j >far", how: SyncOptions{NoDelete: true}, plan: "linked 1", want: "far=j " + top + train + val},
		"a link, no manifest": {noManifest: true, local: "ln -s /disk far", job: "mkdir far; printf j >far/x", plan: "linked 1", want: "far/ far/x=j " + top + train + val},
		"directory to link":   {local: "rm -r val; ln -s /disk val", plan: "add 1, delete 1", want: top + train + "val>/disk"},
		"no manifest":         {noManifest: true, local: "printf dog >labels", job: "printf j >cache", plan: "replace 1, delete 1", want: dog},
		"no manifest, newer":  {noManifest: true, job: "printf job >labels", plan: "replace 1, foreign 1", want: top + train + val},
	} {
		t.Run(name, func(t *testing.T) {
			v := seedForSync(t, !c.noManifest)
			v.script(v.local, c.local)
			v.script(v.host, c.job)
			plan, _ := v.sync("first", c.how)
			if planText(plan) != c.plan || v.contents() != c.want || plan.NoManifest != c.noManifest {
				t.Errorf("got the plan %q and the files\n%s\nwant %q and\n%s", planText(plan), v.contents(), c.plan, c.want)
			}
			if again := v.preview("first", c.how); again.Changes() > 0 || again.NoManifest {
				t.Errorf("a second sync would do %+v", again)
			}
		})
	}
}

func TestASyncMeasuresTheDataThatItDiscards(t *testing.T) {
	for name, c := range map[string]struct {
		local, job                 string
		how                        SyncOptions
		deleted, shrunk, truncated int64
	}{
		"a sample":              {local: "truncate -s 100 big", shrunk: 8900, truncated: 8900},
		"a small cut":           {local: "truncate -s 8000 big", shrunk: 1000},
		"another file grows":    {local: "truncate -s 100 big; truncate -s 50000 labels new", shrunk: 8900, truncated: 8900},
		"a deletion":            {local: "rm big", deleted: 9000},
		"a link instead":        {local: "ln -sf labels big", deleted: 9000},
		"a rename":              {local: "mv big val"},
		"no deletion":           {local: "rm big", how: SyncOptions{NoDelete: true}},
		"beside a job's cache":  {local: "rm val/c; truncate -s 100 big", job: "truncate -s 99999 cache", deleted: 1, shrunk: 8900, truncated: 8900},
		"no deletion, a sample": {local: "rm val/c; truncate -s 100 big", how: SyncOptions{NoDelete: true}, shrunk: 8900, truncated: 8900},
	} {
		t.Run(name, func(t *testing.T) {
			v := seedForSync(t, true)
			v.script(v.local, "truncate -s 9000 big")
			v.sync("first", SyncOptions{})
			v.script(v.local, c.local)
			v.script(v.host, c.job)
			got := v.preview("first", c.how).Loss
			if got.Total != 9006 || got.Deleted != c.deleted || got.Shrunk != c.shrunk || got.TruncatedBy != c.truncated {
				t.Errorf("got %+v, want %+v of 9006 bytes", got, c)
			}
		})
	}
}

func TestASyncNeverClaimsAFileThatAJobWrote(t *testing.T) {
	v := seedForSync(t, true)
	v.script(v.host, "printf j >model; cp -p model "+v.local)
	v.sync("first", SyncOptions{})
	v.script(v.local, "rm model")
	if got := planText(v.preview("first", SyncOptions{})); got != "delete 1, foreign 1" {
		t.Errorf("after deleting a downloaded copy, the plan is %q", got)
	}
	v.sync("first", SyncOptions{NoDelete: true})
	if got := planText(v.preview("first", SyncOptions{})); got != "" {
		t.Errorf("after sparing the file once, the plan is %q", got)
	}
}

func TestASyncNoticesTheChangesOfAnotherSource(t *testing.T) {
	first := seedForSync(t, true)
	second := first
	second.local = t.TempDir()
	first.script(first.local, "cp -a . "+second.local)
	step := func(v syncedVolume, id, edit, want string) {
		t.Helper()
		v.script(v.local, edit)
		if plan, _ := v.sync(id, SyncOptions{}); planText(plan) != want {
			t.Errorf("%s, after %q: got %q, want %q", id, edit, planText(plan), want)
		}
	}
	step(second, "second", "", "")
	step(second, "second", "rm train/a", "delete 1")
	step(first, "first", "", "add 1, other")
	step(first, "first", "printf dog >labels", "replace 1")
	step(second, "second", "", "replace 1, delete 1, other")
	step(second, "third", "printf x >new", "add 1")
	step(second, "fourth", "printf y >new", "replace 1, other")
}

func TestASyncDoesNoMoreThanWasApproved(t *testing.T) {
	for _, job := range []string{"printf job >labels", "printf job >val/c"} {
		v := seedForSync(t, true)
		v.script(v.local, "printf dog >labels; rm val/c")
		approved := v.preview("first", SyncOptions{})
		v.script(v.host, job)
		before := v.contents()
		if _, _, err := v.call("first", SyncOptions{Approved: &approved}, false); err == nil || v.contents() != before || volumedir.IsHalfSynced(v.host) {
			t.Errorf("after %q: got %v and the files %q, want a refusal and %q", job, err, v.contents(), before)
		}
	}
}

func TestAnInterruptedSyncResumesAndStillKnowsItsFiles(t *testing.T) {
	v := seedForSync(t, true)
	v.script(v.local, "printf dog >labels; printf x >added; rm train/a; printf C >new; touch -r val/c new; mv new val/c")
	interrupt := func(large string) {
		t.Helper()
		write(t, v.local+"/"+large, "large..."+noise(3e6), 0o644)
		approved := v.preview("first", SyncOptions{})
		if _, _, err := v.call("first", SyncOptions{Approved: &approved}, true); err == nil || !volumedir.IsHalfSynced(v.host) {
			t.Fatalf("after an interruption: got %v, want an error and the marker", err)
		}
	}
	interrupt("train/dropped")
	v.script(v.local, "printf fox >labels; rm added train/dropped")
	interrupt("train/large")
	plan, sent := v.sync("first", SyncOptions{})
	const want = "labels=fox link>labels train/ train/b=b train/large=large... val/ val/c=C"
	if planText(plan) != "add 1, replace 1" || !plan.Interrupted || sent > 2e6 || v.contents() != want {
		t.Errorf("resumed with %q and %d bytes, and got %q, want %q", planText(plan), sent, v.contents(), want)
	}
}

func TestASyncIsFlushedBeforeJobsMayStart(t *testing.T) {
	v := seedForSync(t, true)
	v.script(v.local, "printf dog >labels")
	approved, original := v.preview("first", SyncOptions{}), syncFile
	defer func() { syncFile = original }()
	syncFile = func(*os.File) error { return errors.New("broken disk") }
	if _, _, err := v.call("first", SyncOptions{Approved: &approved}, false); err == nil || !volumedir.IsHalfSynced(v.host) {
		t.Errorf("after a failed flush: got %v, want an error and the marker", err)
	}
}

func TestASyncRefusesDirectoriesThatRcDidNotCreate(t *testing.T) {
	v := seedForSync(t, true)
	t.Setenv("RC_SUBMITTER", "bob")
	if _, _, err := v.call("first", SyncOptions{}, false); err == nil {
		t.Error("another user of the account could sync the volume")
	}
	t.Setenv("RC_SUBMITTER", "ann")
	v.script(v.host, "cd ..; mv out other; ln -s other out")
	must(t, AdoptVolume(t.Context(), volumeHost(t), "rc-volumes/ann/yolo/other", false, Options{}))
	if _, _, err := v.call("first", SyncOptions{}, false); err == nil {
		t.Error("a sync followed a link to another volume")
	}
}
