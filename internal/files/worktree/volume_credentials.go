package worktree

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// This file applies the credential rules to the local directory of a volume. Unlike a project, that
// directory is uploaded with its ignored files, and may be reached through symlinks.

// maxLinks is the number of symlinks after which Linux gives up resolving a path.
const maxLinks = 40

// route describes how a path resolves.
type route struct {
	links []string // the symlinks that are followed; their directories are resolved
	// names are the path before and after each link is followed. The last one has no symlinks.
	names []string
}

// routeTo resolves an absolute path one symlink at a time. The path need not exist.
func routeTo(name string) route {
	r := route{names: []string{name}}
	reached, rest := splitRoot(name)
	for len(rest) > 0 && len(r.links) < maxLinks {
		next := filepath.Join(reached, rest[0])
		rest = rest[1:]
		target, err := os.Readlink(next)
		if err != nil {
			reached = next
			continue
		}
		root, elements := splitRoot(target)
		if root != "" {
			reached = root
		}
		rest = append(elements, rest...)
		r.links = append(r.links, next)
		r.names = append(r.names, filepath.Join(reached, filepath.Join(rest...)))
	}
	r.names = append(r.names, reached)
	return r
}

// splitRoot returns the root of a path, or "" if it is relative, and the other elements.
func splitRoot(name string) (root string, elements []string) {
	if filepath.IsAbs(name) {
		root = filepath.VolumeName(name) + string(filepath.Separator)
	}
	return root, strings.Split(filepath.ToSlash(name[len(root):]), "/")
}

// TrackedLinks returns the symlinks that Git tracks on the way to the absolute paths in names, in
// sorted order. The repository's author, rather than the user, chose where such a link leads.
func TrackedLinks(ctx context.Context, names ...string) (links []string) {
	tracks := map[string]func(link string) bool{"": func(string) bool { return false }} // by work tree
	for _, name := range names {
		for _, link := range routeTo(name).links {
			top := workTreeOf(filepath.Dir(link))
			if tracks[top] == nil {
				tracks[top] = trackedIn(ctx, top)
			}
			if tracks[top](link) {
				links = append(links, link)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(links)))
}

// trackedIn returns a function that reports whether the work tree top tracks an absolute path.
func trackedIn(ctx context.Context, top string) func(file string) bool {
	listed, err := runGit(ctx, top, "ls-files", "-z")
	if err != nil {
		return func(file string) bool { return indexMentions(top, file) }
	}
	// Some file systems ignore case, so the user's spelling can differ from the index.
	tracked := slices.Sorted(strings.SplitSeq(strings.ToLower(listed), "\x00"))
	return func(file string) bool {
		relative, _ := filepath.Rel(top, file) // top contains it
		_, found := slices.BinarySearch(tracked, strings.ToLower(filepath.ToSlash(relative)))
		return found
	}
}

// inherited returns the strictest secrecy level among the directories in names and their ancestors.
func (p *places) inherited(names []string) (kind secrecy) {
	for _, dir := range names {
		for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			kind = max(kind, p.secrecyOf(dir, true))
		}
	}
	return kind
}

// LeadsToCredentials reports whether an absolute path is a credential, is in a credential directory,
// or links to either. It does not search a directory.
func LeadsToCredentials(name string) bool { return CredentialFilter()(name) }

// CredentialFilter returns a LeadsToCredentials that is fast for many paths.
func CredentialFilter() func(name string) bool { return findPlaces().leadsToCredentials }

func (p *places) leadsToCredentials(name string) bool {
	names := routeTo(name).names
	if info, err := os.Stat(name); err == nil && p.isLogin(names[len(names)-1], Stamp{Size: info.Size()}) {
		return true
	}
	isCredential := func(file string) bool { return p.secrecyOf(file, false) >= credential }
	return p.inherited(names) >= credential || slices.ContainsFunc(names, isCredential)
}

// Screened is the result of Screen. Its paths are relative to the directory, and sorted.
type Screened struct {
	Allowed []string
	Skipped []string // credentials; a directory stands for its contents
	Notes   []string // warnings for the user
}

// Screen applies the credential rules of List to entries, the complete contents of dir with each
// directory before its own contents. project is the project's root. Both paths are absolute, and dir
// can contain symlinks.
//
// The project's .rcignore applies only if dir really is inside the project, so that a cloned
// repository cannot opt in to sending the user's credentials.
func Screen(ctx context.Context, project, dir string, entries []Entry) (*Screened, error) {
	full, err := resolve(dir)
	if err != nil {
		return nil, err
	}
	t := &Tree{Dir: full, withheld: map[secrecy][]string{}}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	w := &walker{ctx: ctx, fail: fail, tree: t, places: findPlaces()}
	top, at := w.volumeScope(project)
	names := routeTo(dir).names
	top.secrecy = w.places.inherited(names)
	aliases := slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == full })

	result := &Screened{}
	scopes := map[string]scope{".": top} // has no entries for withheld directories
	for _, e := range entries {
		s, reachable := scopes[path.Dir(e.Path)]
		if !reachable {
			continue
		}
		name, isDir := e.Path, e.Mode.IsDir()
		c := &child{Entry: e, selected: true}
		c.Path = join(at, name)
		c.verdict, c.tracked = s.rcignore.match(c.Path, isDir), s.git.tracks(c.Path)
		for _, alias := range aliases {
			s.secrecy = max(s.secrecy, w.places.secrecyOf(filepath.Join(alias, name), isDir))
		}
		if c.verdict == removed && w.places.secrecyOf(t.full(name), isDir) != ordinary {
			// Ignore rules do not apply to a volume, except that they can still exclude a file that
			// may contain secrets.
			s.secrecy, s.requested, c.tracked = max(s.secrecy, credential), false, false
		}
		if e.Mode.Type() != fs.ModeSymlink {
			s = w.withholdCredentials(c, s)
		}
		if c.withheld {
			continue
		}
		result.Allowed = append(result.Allowed, name)
		if isDir {
			scopes[name] = w.withPatterns(s, t.full(name), c.Path, ".rcignore")
		}
	}
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	slices.Sort(result.Allowed)
	result.Skipped = slices.Sorted(slices.Values(slices.Concat(t.withheld[credential], t.withheld[ownLogin])))
	result.Notes = append(t.Notes, t.credentialNotes(fmt.Sprintf("%q", filepath.Join(full, ".rcignore")))...)
	return result, nil
}

// volumeScope returns the rules that apply inside w.tree, which is a volume's directory. at is that
// directory's path in the project, or "" if it is outside the project.
func (w *walker) volumeScope(project string) (s scope, at string) {
	if relative, err := filepath.Rel(project, w.tree.Dir); err == nil && filepath.IsLocal(relative) && relative != "." {
		for name := range strings.SplitSeq(filepath.ToSlash(relative), "/") {
			s = w.withPatterns(s, filepath.Join(project, at), at, ".rcignore")
			at = join(at, name)
		}
		w.skip = len(at) + 1
	}
	if workTreeOf(w.tree.Dir) != "" && checkNotEmbedded(w.tree.Dir) == nil {
		s.git, _ = openRepository(w.ctx, w.tree.Dir, at, nil) // without Git, no credential counts as tracked
	}
	return w.withPatterns(s, w.tree.Dir, at, ".rcignore"), at
}
