package history

import (
	"fmt"
	"maps"
	"slices"
)

// KindUpload is the Submit.Kind of a job whose files were on their way when a fault began.
const KindUpload = "upload"

// KindSetup is the Submit.Kind of a job with --setup. Its Files include what the build writes to the environment.
const KindSetup = "setup"

// KindMirror is KindSetup with --mirror. Its Files also include the fetched outputs of earlier jobs.
const KindMirror = "mirror"

// checkFiles checks that each job found exactly the files of its submit (law 2). A process that did not
// exit by itself may have recorded only a part of them.
func checkFiles(h *History) (found []Violation) {
	submitted := h.submitted()
	for _, j := range h.Jobs {
		s := submitted[j.ID]
		if s == nil || s.Files == nil || !exited(&j) || maps.Equal(s.Files, j.Files) {
			continue
		}
		paths := slices.Concat(slices.Collect(maps.Keys(s.Files)), slices.Collect(maps.Keys(j.Files)))
		slices.Sort(paths)
		paths = slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return s.Files[path] == j.Files[path] })
		found = append(found, Violation{Law: 2, Text: fmt.Sprintf("%s did not have the files of its submit; these differ: %q", j.ID, paths),
			Steps: []Step{{s.Call, s.Return, fmt.Sprintf("client %d submitted %s", s.Client, s.Mark)}}})
	}
	return found
}

// FileComparisons returns the number of jobs whose files are compared with those of their submit.
func (h *History) FileComparisons() (n int) {
	submitted := h.submitted()
	for _, j := range h.Jobs {
		if s := submitted[j.ID]; s != nil && s.Files != nil && exited(&j) {
			n++
		}
	}
	return n
}
