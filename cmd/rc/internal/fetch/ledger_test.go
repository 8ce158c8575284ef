package fetch

import (
	"os"
	"path/filepath"
	"testing"

	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/internal/files/bundle"
	"rcd/internal/files/worktree"
)

// ledgerCache returns the directory that has the records of files outside any checkout.
func ledgerCache(t *testing.T) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	return filepath.Join(cache, "rc", "fetched")
}

// cachedRecords returns the file in ledgerCache for the files in dir.
func cachedRecords(t *testing.T, dir string) string {
	t.Helper()
	return filepath.Join(ledgerCache(t), bundle.SumOf([]byte(dir + string(filepath.Separator))).String()[:32])
}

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
	must(v.t, os.RemoveAll(ledgerCache(v.t)))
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
			ledger.New().Get(filepath.Join(v.dir, name))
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
	cached := cachedRecords(t, filepath.Join(v.dir, "out"))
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
	must(t, ledger.KeepLocalCopies(v.volume.Dir, "cleared"))
	clear(v.listed)
	v.renameAndClearCache()
	v.fetch()
	v.wantIn("out", "cleared=1")
}

func TestFetchRecordsCannotBeForgedOrRedirected(t *testing.T) {
	if staging.Refusal(worktree.FetchRecordDir+"/record") == "" {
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
