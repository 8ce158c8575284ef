//go:build linux

package filecopy

import (
	"fmt"
	"maps"
	"net"
	"os"
	"strings"
	"testing"

	"rcd/internal/files/volumedir"
)

// syncPaths is like syncedVolume.call, but syncs only the given paths of an output volume.
func (v syncedVolume) syncPaths(paths string, approved *SyncPlan, cut bool) (SyncPlan, error) {
	only := &SyncPaths{Keep: [][]byte{[]byte("train/kept")}}
	for name := range strings.FieldsSeq(paths) {
		only.Paths = append(only.Paths, []byte(name))
	}
	source := v.source("first")
	maps.DeleteFunc(source.Tree, func(name string, _ VolumeEntry) bool { return !only.Covers(name) })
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
	plan, _, err := SyncVolume(v.t.Context(), here, testVolume, source, SyncOptions{Only: only, Approved: approved}, Options{})
	return plan, err
}

func (v syncedVolume) previewPaths(paths string) *SyncPlan {
	v.t.Helper()
	plan, err := v.syncPaths(paths, nil, false)
	must(v.t, err)
	return &plan
}

func TestAPathSyncChangesOnlyItsPaths(t *testing.T) {
	v := seedForSync(t, false)
	v.script(v.host, "printf job | tee train/a train/kept train/extra train2 labels val/c val/d; rm train/b; mkdir train/b train/sub; touch train/b/x train/sub/y")
	_, err := v.syncPaths("train val/c", v.previewPaths("train val/c"), false)
	must(t, err)
	if got, want := v.contents(), "labels=job link>labels train/ train/a=a train/b=b train/kept=job train2=job val/ val/c=c val/d=job"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if _, err := os.Lstat(volumedir.ManifestFile(v.host)); err == nil || volumedir.IsHalfSynced(v.host) {
		t.Error("a complete sync left its manifest or its marker")
	}
}

func TestAPathSyncKeepsWhatAJobWroteAfterThePlan(t *testing.T) {
	v := seedForSync(t, false)
	v.script(v.host, "printf bad >train/a")
	approved := v.previewPaths("train")
	v.script(v.host, "printf best >train/a")
	if _, err := v.syncPaths("train", approved, false); err == nil || !strings.Contains(v.contents(), "train/a=best") {
		t.Errorf("got %v and %q, want an error and the job's file", err, v.contents())
	}
}

func TestAnInterruptedPathSyncMustBeFinishedFirst(t *testing.T) {
	v := seedForSync(t, false)
	v.script(v.host, "printf job | tee train/a val/c")
	write(t, v.local+"/train/large", "large..."+noise(3e6), 0o644)
	if _, err := v.syncPaths("train", v.previewPaths("train"), true); err == nil || !volumedir.IsHalfSynced(v.host) {
		t.Fatalf("after an interruption: got %v, want an error and the marker", err)
	}
	for _, other := range []string{"val", "train/a"} {
		plan := v.previewPaths(other)
		if got := fmt.Sprintf("%s", plan.Unfinished); got != "[train]" {
			t.Errorf("unfinished: got %s, want [train]", got)
		}
		if _, err := v.syncPaths(other, plan, false); err == nil || !volumedir.IsHalfSynced(v.host) {
			t.Fatalf("a sync of %s: got %v, want an error and the marker", other, err)
		}
	}
	for name, refused := range map[string]bool{".": true, "train": true, "train/b": true, "val": false} {
		if err := checkNotHalfSynced(v.host, [][]byte{[]byte(name)}); (err != nil) != refused {
			t.Errorf("a download of %s: got %v, want a refusal: %v", name, err, refused)
		}
	}
	_, err := v.syncPaths("train", v.previewPaths("train"), false)
	must(t, err)
	if got, want := v.contents(), "labels=cat link>labels train/ train/a=a train/b=b train/large=large... val/ val/c=job"; got != want || volumedir.IsHalfSynced(v.host) {
		t.Errorf("got %q, want %q without the marker", got, want)
	}
}
