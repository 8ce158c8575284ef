package fetch

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/wire"
)

func (v *outputVolume) remove(names ...string) {
	for _, name := range names {
		delete(v.listed, name)
	}
}

// wantIn compares the files and empty directories below dir with want, a list such as "a=1 empty/".
// Only the first five bytes of each file are compared.
func (v *outputVolume) wantIn(dir, want string) {
	v.t.Helper()
	var all []string
	top := os.DirFS(filepath.Join(v.dir, dir))
	must(v.t, fs.WalkDir(top, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if !e.IsDir() {
			text := v.read(dir, name)
			all = append(all, name+"="+text[:min(len(text), 5)])
		} else if entries, _ := fs.ReadDir(top, name); len(entries) == 0 {
			all = append(all, name+"/")
		}
		return nil
	}))
	if got := strings.Join(all, " "); got != want {
		v.t.Errorf("%s has\n%s\nwant\n%s", dir, got, want)
	}
}

func TestFilesThatAVolumeHasLostGoToTheTrash(t *testing.T) {
	v := newOutputVolume(t)
	v.write("out/mine", "own")
	v.set("1", "out/a", "out/mine", "out/old/deep/b", "out/to-dir", "out/to-file/c", "out/stays")
	v.set("*", "out/old/.gitignore")
	v.fetch()
	returning := v.listed["out/a"]
	v.remove("out/a", "out/mine", "out/old/.gitignore", "out/old/deep/b", "out/to-dir", "out/to-file/c")
	v.set("2", "out/to-dir/d", "out/to-file")
	r := v.fetch()
	v.wantIn("out", "mine=own stays=1 to-dir/d=2 to-file=2")
	v.wantIn(path.Join(r.Trash, "out"), "a=1 mine.volume=1 old/.gitignore=* old/deep/b=1 to-dir=1 to-file/c=1")
	v.wantNote(r, "moved out/a and 5 more to .rc/trash/")

	v.listed["out/a"] = returning // the file returns unchanged, as after two renames
	v.fetch()
	v.wantText("out", "a", "1")
}

func TestDesktopMetadataDoesNotKeepADirectoryThatAVolumeHasLost(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/a/deep/f", "out/b/f", "out/stays")
	v.fetch()
	for _, name := range []string{"out/a/.DS_Store", "out/a/deep/._f", "out/b/.DS_Store", "out/b/notes"} {
		v.write(name, "x")
	}
	v.remove("out/a/deep/f", "out/b/f")
	r := v.fetch()
	v.wantIn("out", "b/.DS_Store=x b/notes=x stays=1")
	v.wantIn(path.Join(r.Trash, "out"), "a/.DS_Store=x a/deep/._f=x a/deep/f=1 b/f=1")
}

func TestAVolumesFileThatLooksLikeDesktopMetadataIsAnOrdinaryCopy(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/edited/f", "out/edited/thumbs.db", "out/named/f", "out/named/._x", "out/alone/._x", "out/stays")
	v.fetch("out/named/._x")
	v.fetch()
	v.write("out/edited/thumbs.db", "mine")
	v.remove("out/edited/f", "out/edited/thumbs.db", "out/named/f", "out/named/._x", "out/alone/._x")
	v.fetch()
	v.wantIn("out", "edited/thumbs.db=mine named/._x=1 stays=1")
}

func TestAFetchTrashesOnlyItsOwnCopiesFromTheSameVolume(t *testing.T) {
	const name = "out/run/f"
	keep := func(below string) func(*outputVolume) {
		return func(v *outputVolume) { must(v.t, ledger.KeepLocalCopies(v.volume.Dir, below)) }
	}
	for title, c := range map[string]struct {
		before, after func(*outputVolume) // run before and after the first fetch
		trashed, note bool
	}{
		"untouched":                 {trashed: true},
		"edited":                    {after: func(v *outputVolume) { v.write(name, "2") }, note: true},
		"the user's identical file": {before: func(v *outputVolume) { v.write(name, "1") }, note: true},
		"uploaded since": {note: true, after: func(v *outputVolume) {
			ledger.PrepareUpload(v.t.Context(), filepath.Join(v.dir, "out"), v.volume.Dir, filecopy.VolumeTree{"run/f": {}})()
		}},
		"named first": {before: func(v *outputVolume) { v.fetch(name) }, note: true},
		"named when it was already here": {note: true, after: func(v *outputVolume) {
			v.job = &wire.Job{ID: "j-1"}
			v.fetch()
			v.fetch("out/run")
		}},
		"named, and replaced since": {trashed: true, after: func(v *outputVolume) {
			v.fetch(name)
			v.set("2", name)
			v.fetch()
		}},
		"named, deleted locally, and downloaded again": {trashed: true, after: func(v *outputVolume) {
			v.fetch(name)
			must(v.t, os.Remove(filepath.Join(v.dir, name)))
			v.set("2", name)
			v.fetch()
		}},
		"a followed log": {note: true, after: func(v *outputVolume) {
			v.options.Repeats = true
			v.set("1"+largeText, name)
			v.fetch()
		}},
		"next to downloaded weights": {after: func(v *outputVolume) { v.write("out/run/model/weights", largeText) }, note: true},
		"incomplete listing":         {after: func(v *outputVolume) { v.incomplete = true }},
		"failed download": {after: func(v *outputVolume) {
			v.set("1", "out/new")
			v.failure = errors.New("disconnected")
		}},
		"cleared":              {after: keep(".")},
		"directory cleared":    {after: keep("run")},
		"other path cleared":   {after: keep("ru"), trashed: true},
		"cleared earlier":      {before: keep("."), trashed: true},
		"another volume":       {after: func(v *outputVolume) { v.volume.Dir += "2" }},
		"recreated directory":  {after: func(v *outputVolume) { v.inode++ }},
		"another host's copy":  {after: func(v *outputVolume) { v.at = stored.VolumeLocation{Host: "far", Hosts: []string{"box", "far"}} }},
		"a shared file system": {after: func(v *outputVolume) { v.at = stored.VolumeLocation{Host: "far"} }, trashed: true},
		"moved": {trashed: true, after: func(v *outputVolume) {
			v.at, v.inode = stored.VolumeLocation{Host: "far", Hosts: []string{"far"}, Moves: 1}, 2
		}},
		"moved away and back": {trashed: true, after: func(v *outputVolume) {
			v.at, v.inode = stored.VolumeLocation{Host: "box", Hosts: []string{"box"}, Moves: 2}, 3
		}},
	} {
		t.Run(title, func(t *testing.T) {
			v := newOutputVolume(t)
			v.set("1", name)
			if c.before != nil {
				c.before(v)
			}
			v.fetch()
			if c.after != nil {
				c.after(v)
			}
			v.remove(name)
			r := v.fetch()
			if _, err := os.Stat(filepath.Join(v.dir, name)); (err != nil) != c.trashed {
				t.Errorf("got %v for the local file, want trashed=%v", err, c.trashed)
			}
			if c.note {
				v.wantNote(r, "kept your "+name)
			} else if !c.trashed {
				v.wantNoNote(r)
			}
			v.wantNoNote(v.fetch())
		})
	}
}

func TestAFetchTrashesNothingThatItHasNotListed(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/top", "out/a-1/j-2/f", "out/a-1/j-3/f", "out/plots/f", "out/plots/g", "out/lost")
	v.fetch()
	v.remove("out/top", "out/a-1/j-2/f", "out/a-1/j-3/f", "out/plots/f", "out/lost")
	v.fetch("out/plots", "out/lost")
	v.job = &wire.Job{ID: "j-2", VolumeSubdir: "a-1/j-2"}
	v.fetch()
	v.wantIn("out", "a-1/j-3/f=1 lost=1 plots/g=1 top=1")
}

func TestAFileThatChangesDuringTheDownloadIsNotTrashed(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/edited", "out/named")
	v.fetch()
	other := outputVolumeOf(v.project)
	other.listed["out/named"], other.job = v.listed["out/named"], &wire.Job{ID: "j-2", SubmittedAt: v.listed["out/named"].Modified.Add(2 * clockSkew)}
	v.remove("out/edited", "out/named")
	v.meanwhile = func() {
		v.write("out/edited", "2")
		other.fetch("out/named")
	}
	v.fetch()
	v.wantIn("out", "edited=2 named=1")
}

func TestAJournalStaysExactlyAsLongAsItsDatabase(t *testing.T) {
	for _, named := range [][]string{nil, {"out"}, {"out/study.db"}} {
		for _, journal := range []string{"out/study.db-journal", "out/study.db-wal"} {
			v := newOutputVolume(t)
			v.job, v.running, v.options = &wire.Job{ID: "j-1"}, true, Options{Repeats: true}
			for _, round := range []struct{ database, journal string }{{"1", "a"}, {"", "b"}, {"2", ""}, {"3", "-"}, {"", "c"}, {"", "-"}, {"4", "d"}} {
				if round.database != "" {
					v.set(round.database, "out/study.db")
				}
				if round.journal == "-" {
					v.remove(journal)
				} else if round.journal != "" {
					v.set(round.journal, journal)
				}
				v.fetch(named...)
				want := "study.db=" + v.texts["out/study.db"]
				if round.journal != "-" {
					want += " " + path.Base(journal) + "=" + v.texts[journal]
				}
				v.wantIn("out", want)
			}
			v.write("out/study.db", "own")
			v.set("5", "out/study.db")
			v.remove(journal)
			v.fetch(named...)
			v.wantIn("out", "study.db=own "+path.Base(journal)+"=d study.volume.db=5")
		}
	}
}

func TestForcePutsAVolumesFilesInPlace(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/edited")
	v.fetch()
	for _, name := range []string{"edited", "mine", "dir", "file/x", "runs.db", "runs.db-wal", "unrelated", ".rcignore"} {
		v.write("out/"+name, "own")
	}
	// Use a subdirectory. Weights directly in out/ would make the files beside them count as part
	// of a checkpoint, which --force does not replace.
	v.write("out/a/best.pt", largeText)
	v.set("1", "out/mine", "out/dir/y", "out/file", "out/runs.db", "out/.rcignore", "out/a/best.pt")
	v.fetch()
	v.options = Options{Force: true}
	r := v.fetch()
	v.wantIn("out", ".rcignore=own .rcignore.volume=1 a/best.pt=wwwww dir/y=1 edited=1 file=1 mine=1 runs.db=1 unrelated=own")
	v.wantIn(path.Join(r.DisplacedTo, "out"), "dir=own edited=own file/x=own mine=own runs.db=own runs.db-wal=own")
	if r.Deleted != nil {
		t.Errorf("%q are reported as deleted on the host", r.Deleted)
	}
	r = v.fetch("out/a/best.pt")
	v.wantText("out", "a/best.pt", "1")
	v.wantText(r.DisplacedTo, "out/a/best.pt", largeText)
}

func TestANewLargeFileIsMentionedOnce(t *testing.T) {
	v := newOutputVolume(t)
	v.set("large", "out/a.pt")
	v.wantNote(v.fetch(), "on box: out/a.pt. Download: rc fetch j-2 out/a.pt")
	v.wantNoNote(v.fetch())
	v.set("large", "out/b.pt")
	v.set("large", "out/c.pt")
	v.wantNote(v.fetch(), "2 large files (21.0 MB) on box: out/c.pt and 1 more")
}

func TestWatchFollowsOnlyAFileThatGrows(t *testing.T) {
	v := newOutputVolume(t)
	v.job, v.running, v.options = &wire.Job{ID: "j-1"}, true, Options{Repeats: true}
	v.set(largeText, "out/a/best.pt")
	v.fetch("out/a/best.pt")
	v.set("w", "out/events", "out/huge")
	v.set("x", "out/rewritten")
	v.fetch()
	opened, err := os.Stat(filepath.Join(v.dir, "out/events"))
	must(t, err)
	for i, want := range [][]string{{"out/events", "out/rewritten"}, {"out/events"}} {
		v.set(largeText+strings.Repeat("+", i+1), "out/events", "out/rewritten", "out/a/best.pt", "out/huge")
		huge := v.listed["out/huge"]
		huge.Bytes += maxLogGrowth
		v.listed["out/huge"] = huge
		v.wantNote(v.fetch(), "out/a/best.pt and 2 more is outdated")
		if !slices.Equal(v.downloaded, want) {
			t.Errorf("round %d downloaded %q, want %q", i, v.downloaded, want)
		}
	}
	v.running = false
	v.wantNote(v.fetch(), "out/a/best.pt and 2 more is outdated")
	if now, err := os.Stat(filepath.Join(v.dir, "out/events")); err != nil || !os.SameFile(opened, now) {
		t.Errorf("the log was replaced (%v), so readers would miss its updates", err)
	}
	v.set("x"+largeText+"++", "out/events")
	v.fetch()
	v.wantText("out", "events", largeText+"++")
	v.wantIn("out", "a/best.pt=wwwww events=wwwww huge=w rewritten=x")
}

func TestAnOlderListingDoesNotTrashWhatAnotherFetchHasJustDownloaded(t *testing.T) {
	v := newOutputVolume(t)
	v.afterListing = func() {
		other := outputVolumeOf(v.project)
		other.set("1", "out/new")
		other.fetch()
	}
	v.wantNoNote(v.fetch())
	v.wantIn("out", "new=1")
}

func (v *outputVolume) wantNoNote(r *Report) {
	v.t.Helper()
	if notes := r.Notes(); notes != nil {
		v.t.Errorf("got %q, want no note", notes)
	}
}
