package fileserver

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/mounttable"
	"rcd/internal/files/volumedir"
	"rcd/model"
)

// host is a directory with a mock mount table.
type host struct {
	*testing.T
	*Monitor
	root  string
	fstab map[string]bool

	mu       sync.Mutex // guards the fields below
	mounts   map[string]string
	reported model.MountFaults
}

func newHost(t *testing.T, dirs ...string) *host {
	h := &host{T: t, root: t.TempDir(), mounts: map[string]string{}, fstab: map[string]bool{}}
	h.Monitor = New(func(faults model.MountFaults) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.reported = faults
	})
	h.readFstab = func() map[string]bool { return h.fstab }
	h.readTable = func() (mounttable.Table, error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		table := mounttable.Table{{ID: "/", Device: "/", Point: "/", Type: "ext4"}}
		for dir, kind := range h.mounts {
			if kind != "" {
				table = append(table, mounttable.Mount{ID: dir, Device: dir, Point: h.path(dir), Type: kind, Personal: kind == "fuse.sshfs"})
			}
		}
		return table, nil
	}
	for _, dir := range dirs {
		h.must(os.MkdirAll(h.path(dir), 0o755))
	}
	return h
}

func (h *host) path(name string) string { return filepath.Join(h.root, name) }

func (h *host) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

// mount unmounts if kind is "".
func (h *host) mount(dir, kind string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mounts[dir] = kind
}

func (h *host) want(name string, want State) Finding {
	h.Helper()
	found, err := h.Check(h.Context(), Request{Path: h.path(name), Access: unix.R_OK, Shared: true})
	if err != nil || found.State != want {
		h.Errorf("%s: got %+v and %v, want state %d", name, found, err, want)
	}
	return found
}

// wantReport compares the values of the labels after the next check.
func (h *host) wantReport(want string) {
	h.Helper()
	h.recheck(h.Context())
	h.mu.Lock()
	defer h.mu.Unlock()
	var labels []string
	for key, value := range h.reported.Labels() {
		labels = append(labels, key+"="+strings.ReplaceAll(value, h.root, ""))
	}
	slices.Sort(labels)
	if strings.Join(labels, " ") != want {
		h.Errorf("the host reports %q, want %q", labels, want)
	}
}

func TestAShareThatHangsHasOneProbeAndAffectsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, "dead/set", "alive/set", "local")
		h.mount("dead", "nfs")
		h.mount("alive", "nfs")
		h.must(os.Symlink("../dead/set", h.path("alive/link")))
		var probes atomic.Int32
		back := make(chan struct{})
		h.statfs = func(path string) error {
			if path == h.path("dead") {
				probes.Add(1)
				<-back
			}
			return nil
		}
		began := time.Now()
		var jobs sync.WaitGroup
		for i := range 100 {
			jobs.Go(func() { h.want(fmt.Sprint("dead/", i), Unresponsive) })
		}
		synctest.Wait()
		h.want("alive/set", Usable)
		h.want("local", Usable)
		killed, kill := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, kill)
		if _, err := h.Check(killed, Request{Path: h.path("dead")}); err == nil || time.Since(began) != time.Second {
			t.Errorf("a kill after a second returned %v after %v", err, time.Since(began))
		}
		jobs.Wait()
		h.want("alive/link", Unresponsive)
		h.want("alive/set", Usable)
		h.wantReport("rcd_mounts_unresponsive=/dead")
		if probes.Load() != 1 || time.Since(began) != Timeout {
			t.Errorf("%d probes in %v, want 1 in %v", probes.Load(), time.Since(began), Timeout)
		}
		close(back)
		synctest.Wait()
		h.wantReport("")
		h.want("alive/link", Usable)
	})
}

func TestASoftMountThatFailsIsUnresponsive(t *testing.T) {
	h := newHost(t, "nfs/set")
	h.mount("nfs", "nfs")
	h.statfs = func(string) error { return unix.EIO }
	h.want("nfs/set", Unresponsive)
}

func TestAUsersOwnMountIsNoFaultOfTheHost(t *testing.T) {
	h := newHost(t, "secret")
	h.mount("secret", "fuse.sshfs")
	h.statfs = func(string) error { return unix.ENOTCONN }
	h.want("secret", Unresponsive)
	h.wantReport("")
	h.mount("secret", "")
	h.want("secret", Usable)
	h.wantReport("")
}

func TestTheDiskBeneathAnUnmountedShareIsNotUsed(t *testing.T) {
	h := newHost(t, "listed/ann/out", "manual", "reused/set", "seen")
	h.fstab = map[string]bool{h.path("listed"): true, h.path("manual"): false, h.path("reused"): false}
	h.mount("seen", "nfs")
	h.want("seen", Usable)
	h.mount("seen", "")
	for _, name := range []string{"listed", "listed/ann/out", "listed/bob", "manual", "seen"} {
		h.want(name, Unmounted)
	}
	h.want("reused/set", Usable)
	h.wantReport("rcd_mounts_missing=/listed, /manual, /seen")
	h.mount("listed", "nfs")
	h.mount("seen", "nfs")
	h.wantReport("rcd_mounts_missing=/manual")
	h.mount("seen", "")
	h.fstab[h.path("listed/inner")], h.fstab[h.path("other")] = true, true
	want := volumedir.Unmounted{h.path("other"): true, h.path("manual"): false, h.path("reused"): false, h.path("seen"): false}
	if got := h.Unmounted(); !maps.Equal(got, want) {
		t.Errorf("got the mount points %v, want %v", got, want)
	}
}

func TestAnEmptyLocalDirectoryIsBare(t *testing.T) {
	h := newHost(t, "empty", "full/x", "nfs/new", "disk")
	h.mount("nfs", "nfs")
	h.mount("disk", "xfs")
	for name, want := range map[string]bool{"empty": true, "full": false, "nfs/new": false, "disk": false} {
		if got := h.want(name, Usable).Bare; got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestAFailedAutomountIsNoMistypedPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, "auto/listed", "auto/used")
		h.mount("auto", "autofs")
		var delay time.Duration
		h.statfs = func(path string) error {
			if path == h.path("auto/used") {
				h.mount("auto/used", "nfs")
			}
			return nil
		}
		h.want("auto/used", Usable)
		if !h.want("auto", Usable).Automounts {
			t.Error("the automounter was not noticed")
		}
		h.mount("auto/used", "")
		h.must(os.Remove(h.path("auto/used")))
		h.statfs = func(path string) error {
			if path == h.path("auto") {
				return nil
			}
			time.Sleep(delay)
			return unix.ENOENT
		}
		h.want("auto/typo", Unusable)
		h.want("auto/listed", Unresponsive)
		h.want("auto/used", Unresponsive)

		delay = 2 * time.Minute
		h.want("auto/slow", Unresponsive)
		time.Sleep(delay)
		synctest.Wait()
		delay = 0 // the automounter remembers its failure
		h.want("auto/slow", Unresponsive)
		time.Sleep(automountMemory)
		h.want("auto/slow", Unusable)
	})
}

func TestAVolumeIsReportedWhileItIsUnusable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, "there")
		for job := range uint64(5) {
			h.Suspect(Request{Path: h.path("there")}, model.JobVolume{Job: job + 1})
			h.Suspect(Request{Path: h.path("missing")}, model.JobVolume{Job: job + 1, Index: 1})
		}
		h.wantReport("rcd_volumes_unusable=j-1:1, j-5:1")
		h.must(os.Mkdir(h.path("missing"), 0o755))
		h.wantReport("")

		for job := range uint64(2 * maxWatches) {
			h.Suspect(Request{Path: h.path(fmt.Sprint("typo", job))}, model.JobVolume{Job: job + 1})
		}
		if len(h.watches) != maxWatches {
			t.Errorf("%d watches, want %d", len(h.watches), maxWatches)
		}
		time.Sleep(forgetAfter + time.Second)
		h.wantReport("")
	})
}
