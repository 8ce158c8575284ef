package fetch

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/internal/text/textfmt"
)

// This file handles local file systems that ignore case or Unicode normalization. There, a job's
// results/ and the user's Results/ are one directory, although they are two on the host.

// spellings finds the names under which the local file system stores paths. It caches directory
// listings, so it must not be used again after the fetch has created files.
type spellings struct {
	to       *destination
	listings map[string][]string // the sorted names in each directory
	// folded indexes each directory's names by fetchplan.Spelling. It is built on demand.
	folded map[string]map[string][]string
}

func newSpellings(to *destination) *spellings {
	return &spellings{to: to, listings: map[string][]string{}, folded: map[string]map[string][]string{}}
}

// storedBase returns the last element of a path, spelled as the file system stores it. For example,
// it returns Results for results if only the case differs. If the path does not exist, storedBase
// returns the element unchanged.
func (s *spellings) storedBase(name string) string {
	dir, base := path.Dir(name), path.Base(name)
	names, known := s.listings[dir]
	if !known {
		entries, _ := fs.ReadDir(s.to.root.FS(), dir) // on error, base is returned unchanged
		for _, e := range entries {
			names = append(names, e.Name())
		}
		s.listings[dir] = names
	}
	if _, listed := slices.BinarySearch(names, base); listed || !s.to.Exists(name) {
		return base
	}
	if s.folded[dir] == nil {
		s.folded[dir] = map[string][]string{}
		for _, other := range names {
			spelling := fetchplan.Spelling(other)
			s.folded[dir][spelling] = append(s.folded[dir][spelling], other)
		}
	}
	if others := s.folded[dir][fetchplan.Spelling(base)]; len(others) > 0 {
		return others[0]
	}
	return base
}

// stored applies storedBase to every element of a path.
func (s *spellings) stored(name string) string {
	if name == "." {
		return name
	}
	return path.Join(s.stored(path.Dir(name)), s.storedBase(name))
}

// areSame reports whether two paths refer to the same file or directory. Comparing inode numbers is
// not enough, because a FUSE file system can report a different number for each spelling.
func (s *spellings) areSame(a, b string) bool {
	infoA, _ := s.to.root.Lstat(a) // os.SameFile is false for nil
	infoB, _ := s.to.root.Lstat(b)
	return os.SameFile(infoA, infoB) || s.stored(a) == s.stored(b)
}

// keepRenamed cancels a planned deletion if the local file system treats the path as the same file
// as one of the results. For example, after a job renames Model.pt to model.pt, deleting Model.pt
// on a case-insensitive disk would delete the result.
func (t *transfer) keepRenamed(steps []fetchplan.Step) {
	var written map[string][]string
	local := newSpellings(t.to)
	for i, step := range steps {
		if step.Action != fetchplan.Delete {
			continue
		}
		if written == nil {
			written = map[string][]string{}
			for _, r := range t.results {
				spelling := fetchplan.Spelling(r.name)
				written[spelling] = append(written[spelling], r.name)
			}
		}
		isSame := func(name string) bool { return name != step.Path && local.areSame(name, step.Path) }
		if slices.ContainsFunc(written[fetchplan.Spelling(step.Path)], isSame) {
			steps[i].Action = fetchplan.Skip
		}
	}
}

// spellingWarnings returns a warning for each of the first few result paths that the local file
// system stores under another spelling. Later jobs receive the local spelling, so they will not
// find the result under the name that the program uses.
func (t *transfer) spellingWarnings() (warnings []string) {
	local, seen, count := newSpellings(t.to), map[string]bool{".": true}, 0
	for _, r := range t.results {
		for name := r.name; !seen[name]; name = path.Dir(name) {
			seen[name] = true
			// A path that this fetch created cannot have had another spelling. Listing the
			// directories of a large array would add a tenth to the time of its fetch.
			isNewFile := r.moved && r.at == name && t.to.Created[path.Dir(name)]
			if isNewFile || t.to.Created[name] {
				continue
			}
			base := local.storedBase(name)
			if base == path.Base(name) {
				continue
			}
			if count++; count <= maxNamed {
				warnings = append(warnings, spellingWarning(t.report.relative(name), t.report.relative(path.Join(path.Dir(name), base))))
			}
		}
	}
	if count > maxNamed {
		warnings = append(warnings, "the local spelling also differs for "+textfmt.Count(count-maxNamed, "more path"))
	}
	return warnings
}

// spellingWarning formats one warning. It escapes non-ASCII characters, because two Unicode forms
// of an accented letter look identical.
func spellingWarning(written, stored string) string {
	return fmt.Sprintf("the job wrote %+q, which this disk treats as your %+q. The host distinguishes the two, so later jobs will not find %+[1]q; rename yours (with git mv if git tracks it), or use %+[2]q in your program",
		written, stored)
}
