package fetch

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/staging"
)

// withMode calls f while the file or directory at name has the given permissions. They apply to the
// calling goroutine even if the test runs as root.
func withMode(t *testing.T, name string, mode fs.FileMode, f func()) {
	t.Helper()
	before, err := os.Stat(name)
	must(t, err)
	must(t, os.Chmod(name, mode))
	defer func() { _ = os.Chmod(name, before.Mode()) }() // the caller notices if f has deleted it

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	header, all := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	must(t, unix.Capget(&header, &all[0]))
	ordinary := all
	ordinary[0].Effective &^= 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_DAC_READ_SEARCH
	must(t, unix.Capset(&header, &ordinary[0]))
	defer func() { must(t, unix.Capset(&header, &all[0])) }()
	f()
}

// Permission errors stand in for any temporary I/O error, such as one from a network file system.
func TestAReadErrorPostponesTheRecoveryOfACheckpoint(t *testing.T) {
	const listOnly, searchOnly = 0o400, 0o100
	for title, fault := range map[string]struct {
		pattern string
		mode    fs.FileMode
	}{
		"the journal":             {journalFile, 0},
		"the journal's directory": {path.Dir(journalFile), listOnly},
		"the journal's listing":   {path.Dir(journalFile), searchOnly},
		"an old file":             {staging.TrashDir + "/*/out/m/model.pt", 0},
		"a new file":              {"out/m/config.json", 0},
		"the checkpoint":          {"out/m", listOnly},
	} {
		t.Run(title, func(t *testing.T) {
			v := newOutputVolume(t)
			v.train("1", "m/config.json", "m/model.pt")
			v.fetch()
			v.train("2", "m/config.json", "m/model.pt")
			v.crashAt("out/m/config.json")
			v.write(ledger.DiscardDir+"/out/m/optimizer.pt", "1")

			names, err := filepath.Glob(filepath.Join(v.dir, fault.pattern))
			if len(names) != 1 {
				t.Fatalf("%s matches %q (%v), want one path", fault.pattern, names, err)
			}
			withMode(t, names[0], fault.mode, func() {
				if _, err := ledger.UndoInterruptedFetch(t.Context(), v.dir); err == nil {
					t.Error("undoing the fetch ignored the error")
				}
			})
			if _, err := os.Stat(filepath.Join(v.dir, ledger.DiscardDir, "out/m/optimizer.pt")); err != nil {
				t.Errorf("an old file was discarded before the recovery finished: %v", err)
			}
			_, err = ledger.UndoInterruptedFetch(t.Context(), v.dir)
			must(t, err)
			v.wantIn("out/m", "config.json=1 model.pt=1")
		})
	}
}

// The checkpoint is incomplete until the user who ran the fetch repeats it, so nobody else may
// upload it.
func TestAnotherUsersInterruptedFetchIsReported(t *testing.T) {
	v := retrained(t)
	v.crashAt("out/m/config.json")
	stage := filepath.Join(v.dir, ledger.InstallDir)
	withMode(t, stage, 0, func() {
		_, err := ledger.UndoInterruptedFetch(t.Context(), v.dir)
		if err == nil || !strings.Contains(err.Error(), "another user") || !strings.Contains(err.Error(), stage) {
			t.Errorf("got the error %v, want one that names another user's staging directory", err)
		}
	})
}

func TestAFetchNamesTheStageOfAnotherUser(t *testing.T) {
	for _, id := range []string{"volume-install", staging.VolumeMark} {
		v := newOutputVolume(t)
		v.train("1", "m/loss.csv")
		stage := filepath.Join(v.dir, "."+id+staging.PartSuffix)
		must(t, os.Mkdir(stage, 0o700))
		withMode(t, stage, 0, func() {
			_, err := v.tryFetch()
			if err == nil || !strings.Contains(err.Error(), "another user") || !strings.Contains(err.Error(), stage) {
				t.Errorf("got the error %v, want one that names %s as another user's", err, stage)
			}
		})
	}
}

func TestAFetchReportsThatItWaitsForTheInstallLock(t *testing.T) {
	v := newOutputVolume(t)
	root, err := os.OpenRoot(v.dir)
	must(t, err)
	defer func() { must(t, root.Close()) }()
	holder, err := staging.Open(t.Context(), root, "volume-install", func() {})
	must(t, err)
	unlock := sync.OnceFunc(func() { holder.Close(false) })
	defer time.AfterFunc(10*time.Second, unlock).Stop() // a fetch that waits silently must not hang the test

	var notes []string
	v.prepare = func(transfer *volumeTransfer) {
		transfer.Note = func(line string) {
			notes = append(notes, line)
			unlock()
		}
	}
	v.fetch()
	if len(notes) != 1 || !strings.Contains(notes[0], "waiting for another fetch") {
		t.Errorf("got the notes %q, want one about the wait", notes)
	}
}

// A killed fetch can leave its staging directory behind, which prevents other users of the checkout
// from uploading.
func TestAFetchWithNothingToDownloadRemovesALeftoverInstallStage(t *testing.T) {
	v := newOutputVolume(t)
	v.train("1", "m/big.pt")
	v.fetch("out/m")
	v.write(ledger.DiscardDir+"/out/m/big.pt", "0")
	v.fetch()
	if _, err := os.Lstat(filepath.Join(v.dir, ledger.InstallDir)); !staging.MeansMissing(err) {
		t.Errorf("the staging directory was left behind: %v", err)
	}
}

// If the fetch reported success, the next submission would find the journal and restore the
// previous checkpoint.
func TestAFetchFailsIfItCannotDeleteItsJournal(t *testing.T) {
	v := retrained(t)
	dir := filepath.Join(v.dir, path.Dir(journalFile))
	v.interruptAt("out/m/model.pt", func(*volumeTransfer) { must(t, os.Chmod(dir, 0o500)) })
	withMode(t, v.dir, 0o700, func() { // enforces permissions even if the test runs as root
		if _, err := v.tryFetch("out/m"); err == nil || !strings.Contains(err.Error(), "permission denied") {
			t.Errorf("got the error %v, want a permission error", err)
		}
	})
	v.wantIn("out/m", "config.json=1 loss.csv=2 model.pt=1 vae/model.pt=1")

	must(t, os.Chmod(dir, 0o700))
	v.fetch("out/m")
	v.wantIn("out/m", "config.json=2 loss.csv=2 model.pt=2 vae/model.pt=2")
}
