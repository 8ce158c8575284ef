package mirror

import (
	"cmp"
	"io/fs"
	"maps"
	"slices"
	"time"
)

// This file records which contents came from jobs, and which directories jobs write to.

// maxOrigins limits Record.Origins to about 10 MB. Current outputs are recognized regardless of the
// limit.
const maxOrigins = 100_000

// origin describes file contents that a job produced.
type origin struct {
	JobID string
	Size  int64
	Seen  int64 // when the contents were last fetched or in place, in Unix seconds
}

// Remember records that contents (see ContentsOf) came from a job, for a result that was not saved
// at its project path. If the user moves or copies the file into an output directory, the next
// submission adopts it as an output. Add implies Remember.
func (r *Record) Remember(by Job, contents string, size int64) {
	r.addOrigin(by, contents, size)
	r.setAside[by.ID] = true
}

func (r *Record) addOrigin(by Job, contents string, size int64) {
	if contents != "" {
		r.Origins[contents] = origin{JobID: by.ID, Size: size, Seen: time.Now().Unix()}
	}
}

// rememberOutput keeps an output recognizable after it is replaced, renamed or deleted.
func (r *Record) rememberOutput(name string, o Output) {
	if o.Code {
		return
	}
	r.addOrigin(o.By, o.Contents, o.Size)
	if folder := FolderOf(name, o.Contents == ""); folder != Top {
		r.OutputDirs[folder] = time.Now().Unix()
	}
}

// rememberAsideDirs makes out/ an output directory if this fetch wrote j-12/out/ or a-12/j-13/out/.
func (r *Record) rememberAsideDirs() {
	if len(r.setAside) == 0 {
		return
	}
	arrays, _ := fs.Glob(r.root.FS(), "a-*") // the pattern is valid
	for id := range r.setAside {
		dirs := []string{id}
		for _, array := range arrays {
			dirs = append(dirs, array+"/"+id)
		}
		for _, dir := range dirs {
			entries, _ := fs.ReadDir(r.root.FS(), dir) // most do not exist
			for _, e := range entries {
				if e.IsDir() {
					r.OutputDirs[e.Name()] = time.Now().Unix()
				}
			}
		}
	}
}

// expireOrigins drops origins and output directories that were not seen within the retention
// period, and then the oldest origins beyond maxOrigins.
func (r *Record) expireOrigins() {
	oldest := time.Now().Add(-retention).Unix()
	maps.DeleteFunc(r.OutputDirs, func(_ string, seen int64) bool { return seen < oldest })
	maps.DeleteFunc(r.Origins, func(_ string, o origin) bool { return o.Seen < oldest })
	if excess := len(r.Origins) - maxOrigins; excess > 0 {
		byAge := func(a, b string) int { return cmp.Compare(r.Origins[a].Seen, r.Origins[b].Seen) }
		for _, contents := range slices.SortedFunc(maps.Keys(r.Origins), byAge)[:excess] {
			delete(r.Origins, contents)
		}
	}
}
