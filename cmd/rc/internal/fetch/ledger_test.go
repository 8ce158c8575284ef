package fetch

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"rcd/internal/files/worktree"
)

// mark gives the project a checkout ID.
func (v *outputVolume) mark() {
	v.t.Helper()
	_, err := worktree.MarkCheckout(v.dir)
	must(v.t, err)
}

// renameAndClearCache renames the project and clears the cache, so that no record can be found by
// the project's old path.
func (v *outputVolume) renameAndClearCache() {
	v.t.Helper()
	must(v.t, os.Rename(v.dir, v.dir+"-renamed"))
	v.dir += "-renamed"
	must(v.t, os.RemoveAll(newLedger().cache))
}

func TestFetchRecordsFollowTheCheckout(t *testing.T) {
	for _, git := range []bool{false, true} {
		v := newOutputVolume(t)
		if git {
			v.write(".git/HEAD", "")
		}
		v.set("1", "out/metrics", "out/run/loss")
		v.fetch() // without a checkout ID, the records go to the cache, as in rc 0.9
		v.mark()
		for _, name := range []string{"out/metrics", "out/run/loss"} {
			newLedger().get(filepath.Join(v.dir, name))
		}
		v.renameAndClearCache()
		v.set("22", "out/metrics", "out/run/loss")
		v.fetch()
		v.wantIn("out", "metrics=22 run/loss=22")

		v.write("out/run/.git/HEAD", "") // a nested repository must not hide the records
		v.set("333", "out/run/loss")
		v.fetch()
		v.wantText("out", "run/loss", "333")
	}
}

func TestACopyOfALinkedWorktreeLeavesTheOriginalsRecordsAlone(t *testing.T) {
	v, copied, private := newOutputVolume(t), t.TempDir(), t.TempDir()
	v.write(".git", "gitdir: "+private+"\n")
	must(t, os.WriteFile(filepath.Join(private, "gitdir"), []byte(filepath.Join(v.dir, ".git")+"\n"), 0o644))
	v.mark()
	v.set("1", "out/metrics")
	v.fetch()
	must(t, os.CopyFS(copied, os.DirFS(v.dir)))
	must(t, os.Remove(filepath.Join(copied, "out/metrics")))

	original := v.dir
	v.dir = copied
	v.set("22", "out/metrics")
	v.fetch()
	v.dir = original
	v.renameAndClearCache() // git's link to the worktree still has the old path
	v.set("333", "out/metrics")
	v.fetch()
	v.wantIn("out", "metrics=333")
}

func TestTheNewerOfTwoRecordsWins(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/metrics")
	v.fetch()
	cached := newLedger().files(filepath.Join(v.dir, "out") + string(filepath.Separator))[0]
	stale, err := os.ReadFile(cached)
	must(t, err)
	v.mark()
	v.set("22", "out/metrics")
	v.fetch()
	must(t, os.WriteFile(cached, stale, 0o600))
	v.set("333", "out/metrics")
	v.fetch()
	v.wantIn("out", "metrics=333")
}

func TestClearedFilesStayAfterARenameAndAClearedCache(t *testing.T) {
	v := newOutputVolume(t)
	v.mark()
	v.set("1", "out/cleared", "out/deleted")
	v.fetch()
	must(t, KeepLocalCopies(v.volume.Dir, "cleared"))
	clear(v.listed)
	v.renameAndClearCache()
	v.fetch()
	v.wantIn("out", "cleared=1")
}

func TestFetchRecordsCannotBeForgedOrRedirected(t *testing.T) {
	if refusal(worktree.FetchRecordDir+"/record") == "" {
		t.Error("a job can write fetch records")
	}
	v := newOutputVolume(t)
	v.mark()
	elsewhere := t.TempDir()
	v.write(worktree.FetchRecordDir, "->"+elsewhere)
	for _, text := range []string{"1", "22"} {
		v.set(text, "out/metrics")
		v.fetch()
	}
	v.wantIn("out", "metrics=22")
	if written, _ := os.ReadDir(elsewhere); len(written) > 0 {
		t.Error("records were written through a link")
	}
}

func TestOldRecordsInTheCacheExpireOnceADay(t *testing.T) {
	l := ledgerFiles{cache: t.TempDir()}
	old := filepath.Join(l.cache, "old")
	expires := func() bool {
		must(t, os.WriteFile(old, nil, 0o600))
		must(t, os.Chtimes(old, time.Time{}, time.Now().Add(-cacheRetention-time.Hour)))
		l.expireCache()
		_, err := os.Stat(old)
		return err != nil
	}
	first, second := expires(), expires()
	must(t, os.Chtimes(filepath.Join(l.cache, expiredMark), time.Time{}, time.Now().Add(-25*time.Hour)))
	if nextDay, afterThat := expires(), expires(); !first || second || !nextDay || afterThat {
		t.Errorf("expired: %t, %t, and on the next day %t, %t; want only the first time on each day", first, second, nextDay, afterThat)
	}
}
