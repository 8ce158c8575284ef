package mirror

import (
	"context"
	"io/fs"
	"math"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/internal/files/filename"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
)

// This file finds outputs that the user has renamed or copied, and adopts them as outputs.

// A miss is an entry that did not come from a job. These limits keep the search from walking an
// entire dataset.
const (
	maxMissesPerPath   = 200  // below one ignored path in an output directory
	maxMissesPerFolder = 5000 // in all ignored paths of a folder
)

// unsearched lists names that the search skips. They are neither outputs nor the user's files.
var unsearched = []string{".git", worktree.RecordDir, "__pycache__", ".DS_Store"}

// version identifies the state of a file without reading it. A rename preserves it.
type version struct{ Size, Modified int64 }

// hashedFile caches the hash of a file whose size matches a file from some job.
type hashedFile struct {
	Version  version
	Contents string
}

// candidate is a file, link or directory that may become an output.
type candidate struct {
	name string
	hashedFile
}

// search holds the state of one scan for renamed and copied outputs.
type search struct {
	*Record
	ctx      context.Context
	tree     *worktree.Tree
	sizes    map[int64]bool        // the file sizes that occur in Origins
	vanished map[version]bool      // outputs that are no longer at their recorded paths
	cached   map[string]hashedFile // Record.Hashed from the previous search
	warnings []suggest.Message
}

// findings is the result of searching one ignored path.
type findings struct {
	matches []candidate
	blanks  []candidate     // empty files and directories, which say nothing about their origin
	mixed   map[string]bool // directories that directly contain a user file
	own     string          // an example user file, for the warning
	misses  int
	strict  bool // any user file disqualifies the whole path
}

func (f *findings) disqualified() bool { return f.strict && len(f.mixed) > 0 }

func (f *findings) exhausted() bool {
	return f.disqualified() || f.misses >= maxMissesPerPath || len(f.blanks) >= maxMissesPerPath+len(f.matches)
}

// listAdopting adds renamed and copied outputs to r.Outputs, and returns the updated project
// listing with any warnings.
func (r *Record) listAdopting(ctx context.Context) (_ *worktree.Tree, warnings []suggest.Message, _ error) {
	tree, err := r.List(ctx)
	if err != nil || len(r.Origins) == 0 {
		return tree, nil, err
	}
	s := r.newSearch(ctx, tree)
	listed, ignored := s.searchListed(), s.searchIgnored()
	for _, c := range slices.Concat(listed, ignored) {
		r.adopt(c)
	}
	if len(ignored) > 0 {
		if tree, err = r.List(ctx); err != nil {
			return nil, nil, err
		}
		warnings = s.warnings
	}
	return tree, warnings, context.Cause(ctx)
}

func (r *Record) newSearch(ctx context.Context, tree *worktree.Tree) *search {
	s := &search{Record: r, ctx: ctx, tree: tree, sizes: map[int64]bool{}, vanished: map[version]bool{}, cached: r.Hashed}
	r.Hashed = map[string]hashedFile{}
	for _, o := range r.Origins {
		s.sizes[o.Size] = true
	}
	listed := make(map[string]bool, len(tree.Entries))
	for _, e := range tree.Entries {
		listed[e.Path] = true
	}
	for name, o := range r.Outputs {
		if !listed[name] && !tree.InVolume(name) && r.lacks(name) {
			s.vanished[version{o.Size, o.Modified}] = true
		}
	}
	return s
}

// adopt records a candidate and its parent directories as outputs.
func (r *Record) adopt(c candidate) {
	by := Job{ID: r.Origins[c.Contents].JobID}
	outside := r.OutputDirs[FolderOf(c.name, true)] == 0
	r.Outputs[c.name] = Output{By: by, Contents: c.Contents, Size: c.Version.Size, Modified: c.Version.Modified, Outside: outside}
	for dir := path.Dir(c.name); dir != "."; dir = path.Dir(dir) {
		if _, known := r.Outputs[dir]; !known {
			r.Outputs[dir] = Output{By: by}
		}
	}
}

func (s *search) inOutputDir(name string) bool { return s.OutputDirs[FolderOf(name, true)] != 0 }

// searchListed returns the renamed and copied outputs among the files that are sent anyway.
func (s *search) searchListed() (found []candidate) {
	for _, e := range s.tree.Entries {
		if !s.mayBeCopy(e) {
			continue
		}
		info, err := s.root.Lstat(e.Path)
		if err != nil {
			continue // the upload reports it
		}
		if c, fromJob := s.examine(e.Path, info); fromJob && !s.isBlank(c) && c.Contents != s.Outputs[e.Path].Contents {
			found = append(found, c)
		}
	}
	return found
}

func (s *search) mayBeCopy(e worktree.Entry) bool {
	if e.Mode.IsDir() || e.Tracked {
		return false
	}
	now := version{e.Size, e.Modified}
	if o, known := s.Outputs[e.Path]; known {
		return !o.Code && now != version{o.Size, o.Modified}
	}
	if sent := s.Sent[e.Path]; sent != nil {
		return e.Ignored && sent.Stamp != e.Stamp && s.inOutputDir(e.Path)
	}
	return s.inOutputDir(e.Path) || s.vanished[now]
}

// searchIgnored returns the renamed and copied outputs below the ignored paths. Outside of output
// directories, a path qualifies only if all of its files came from jobs.
func (s *search) searchIgnored() (found []candidate) {
	misses := map[string]int{}
	for _, name := range s.tree.Left {
		folder := FolderOf(name, false)
		// Many tools write the same .gitignore, so one alone is no evidence of a copy.
		if misses[folder] >= maxMissesPerFolder || worktree.IsRuleFile(path.Base(name)) {
			continue
		}
		f := &findings{mixed: map[string]bool{}, strict: !s.inOutputDir(name)}
		s.visit(name, f)
		misses[folder] += f.misses
		if len(f.matches) == 0 || f.disqualified() {
			misses[folder] += len(f.blanks)
			continue
		}
		if f.own != "" {
			s.warnings = append(s.warnings, suggest.Textf("%q is sent without your own or edited files, such as %q", name, f.own).
				With(SendStep("Send them", s.tree, f.own)))
		}
		found = append(found, f.matches...)
		found = append(found, slices.DeleteFunc(f.blanks, func(c candidate) bool { return f.mixed[path.Dir(c.name)] })...)
	}
	return found
}

// visit searches a file or directory without following symlinks. Unreadable entries are never
// adopted.
func (s *search) visit(name string, f *findings) {
	if s.ctx.Err() != nil || slices.Contains(unsearched, path.Base(name)) || strings.HasSuffix(name, ".rc-part") {
		return
	}
	info, err := s.root.Lstat(name)
	if err != nil || s.tree.Excludes(name, info.IsDir()) {
		f.misses++
		return
	}
	if info.IsDir() {
		s.visitDir(name, f)
		return
	}
	switch c, fromJob := s.examine(name, info); {
	// Files such as .DS_Store come from neither the job nor the user, so ignore them.
	case !fromJob && filename.IsDesktopMetadata(name):
	case !fromJob:
		f.misses++
		f.mixed[path.Dir(name)] = true
		f.own = name
	case s.isBlank(c):
		f.blanks = append(f.blanks, c)
	default:
		f.matches = append(f.matches, c)
	}
}

func (s *search) visitDir(name string, f *findings) {
	if worktree.IsFetched(filepath.Join(s.tree.Dir, name)) {
		return
	}
	dir, err := s.root.Open(name)
	if err != nil {
		return
	}
	defer func() { _ = dir.Close() }()
	for empty := true; !f.exhausted(); empty = false {
		next, err := dir.Readdirnames(1)
		if err != nil {
			if empty {
				f.blanks = append(f.blanks, candidate{name: name})
			}
			return
		}
		s.visit(name+"/"+next[0], f)
	}
}

// isBlank reports whether a file matches a job's file only because both are empty.
func (s *search) isBlank(c candidate) bool { return c.Version.Size == 0 && !s.vanished[c.Version] }

// examine reports whether a file or link came from a job. It reads a file only if the size matches,
// and then only once.
func (s *search) examine(name string, info fs.FileInfo) (c candidate, fromJob bool) {
	if info.Mode().IsRegular() && !s.sizes[info.Size()] {
		return c, false
	}
	file := s.cached[name]
	if now := (version{info.Size(), info.ModTime().UnixNano()}); file.Version != now {
		contents, err := ContentsOf(s.root, name, math.MaxInt64)
		if err != nil {
			return c, false
		}
		file = hashedFile{now, contents}
	}
	if time.Since(info.ModTime()).Abs() >= coarseTick {
		s.Hashed[name] = file
	}
	_, fromJob = s.Origins[file.Contents]
	return candidate{name, file}, fromJob && !s.wasInput(name, file.Contents)
}

// wasInput reports whether these contents were uploaded as the user's own file. Such a file does
// not become an output, even if a job wrote a copy of it.
func (s *search) wasInput(name, contents string) bool {
	_, isOutput := s.Outputs[name]
	sent := s.Sent[name]
	return !isOutput && sent != nil && sent.Contents == contents
}
