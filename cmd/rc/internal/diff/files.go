package diff

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	unified "github.com/rogpeppe/go-internal/diff"

	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultfs"
)

const (
	// maxText limits a file that gets a patch, and maxTexts all of them together, in bytes.
	maxText  = 1 << 20
	maxTexts = 32 << 20
	// ownerBits are the permissions that count. The others depend on the umask of a checkout, and do not matter
	// to the job, which owns its files.
	ownerBits = 0o700
)

// File is a path that differs.
type File struct {
	Path string `json:"path"`
	// Old is nil if the path was added, and New if it was removed.
	Old *Entry `json:"old"`
	New *Entry `json:"new"`
	// Patch is a unified diff. Contents that differ have either that or Omitted.
	Patch   string   `json:"patch,omitempty"`
	Omitted Omission `json:"omitted,omitempty"`
}

// Omission is why a file has no patch.
type Omission string

// The reasons.
const (
	Binary Omission = "binary"
	Large  Omission = "large"    // above maxText
	Many   Omission = "too_many" // other files have used up maxTexts
	Secret Omission = "secret"   // it may contain a secret
)

// Type is the type of an entry.
type Type string

// The types.
const (
	Regular   Type = "file"
	Link      Type = "link"
	Directory Type = "directory"
)

// Entry is one version of a path.
type Entry struct {
	Type   Type   `json:"type"`
	Mode   string `json:"mode,omitempty"`   // of a file, in octal
	Bytes  int64  `json:"bytes"`            // of a file
	Target string `json:"target,omitempty"` // of a link

	ownerMode uint32
	filled    bool // a directory that is not empty
}

func (e *Entry) is(t Type) bool { return e != nil && e.Type == t }

func (e *Entry) size() int64 {
	if e == nil {
		return 0
	}
	return e.Bytes
}

// shown returns nil for a directory whose contents stand for it.
func (e *Entry) shown() *Entry {
	if e == nil || e.filled {
		return nil
	}
	return e
}

// version is the code of one side.
type version struct {
	*resultfs.Results
	label string // precedes its paths in patches
}

func (v version) entries() map[string]*Entry {
	all := map[string]*Entry{}
	for e := range v.List(".") {
		if e.Mirrored {
			continue
		}
		name := string(e.Path)
		switch e.Type {
		case bundle.File:
			all[name] = &Entry{Type: Regular, Mode: fmt.Sprintf("%03o", e.Mode), Bytes: e.Size, ownerMode: e.Mode & ownerBits}
		case bundle.Link:
			all[name] = &Entry{Type: Link, Target: string(e.Target)}
		case bundle.Dir:
			all[name] = &Entry{Type: Directory}
		}
		if parent := all[path.Dir(name)]; parent != nil {
			parent.filled = true
		}
	}
	return all
}

// read returns the contents of a path, and its name in a patch. Only a regular file has any.
func (v version) read(name string, e *Entry) (label string, data []byte, err error) {
	if !e.is(Regular) {
		return "/dev/null", nil, nil
	}
	data, err = fs.ReadFile(v.Results, name)
	return quoted(v.label + "/" + name), data, err
}

// quoted returns a path in quotes if it has a space or an unusual character, as patch reads it.
func quoted(name string) string {
	if text := strconv.Quote(name); text != `"`+name+`"` || strings.Contains(name, " ") {
		return text
	}
	return name
}

// compareFiles returns the paths that differ, sorted. secrets are names of variables.
func compareFiles(before, after version, secrets []string, progress func(filecopy.Progress)) ([]File, error) {
	older, newer := before.entries(), after.entries()
	names := slices.AppendSeq(slices.Collect(maps.Keys(older)), maps.Keys(newer))
	// In the order of the data, so that an object with many files is fetched once.
	slices.SortFunc(names, func(a, b string) int { return bundle.ComparePaths([]byte(a), []byte(b)) })
	state := filecopy.Progress{Step: "comparing"}
	for _, e := range newer {
		state.Total += e.Bytes
	}
	files := []File{}
	var edited, whole []int // indexes of the files with other contents, and of those that one side lacks
	for _, name := range slices.Compact(names) {
		state.Done += newer[name].size()
		state.Sent = state.Done
		progress(state)
		switch f := (File{Path: name, Old: older[name].shown(), New: newer[name].shown()}); {
		case older[name].is(Directory) && newer[name].is(Directory), f.Old == nil && f.New == nil:
		case f.Old.is(Link) && f.New.is(Link) && f.Old.Target == f.New.Target:
		case f.Old.is(Regular) && f.New.is(Regular):
			same, err := before.Same(name, after.Results)
			if err != nil {
				return nil, err
			}
			if !same {
				edited = append(edited, len(files))
			}
			if !same || f.Old.ownerMode != f.New.ownerMode {
				files = append(files, f)
			}
		default:
			whole = append(whole, len(files))
			files = append(files, f)
		}
	}
	p := &patcher{before: before, after: after, secrets: secrets, left: maxTexts}
	for _, i := range slices.Concat(edited, whole) { // a new directory with data must not displace an edit
		if err := p.patch(&files[i]); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// patcher compares contents.
type patcher struct {
	before, after version
	secrets       []string
	left          int64 // bytes that it may still read
}

// patch sets Patch or Omitted, unless there are no contents.
func (p *patcher) patch(f *File) error {
	size := f.Old.size() + f.New.size()
	switch {
	case size == 0:
		return nil
	case max(f.Old.size(), f.New.size()) > maxText:
		f.Omitted = Large
		return nil
	case size > p.left:
		f.Omitted = Many
		return nil
	}
	p.left -= size
	oldName, before, err := p.before.read(f.Path, f.Old)
	if err != nil {
		return err
	}
	newName, after, err := p.after.read(f.Path, f.New)
	switch {
	case err != nil:
		return err
	case slices.Contains(before, 0), slices.Contains(after, 0):
		f.Omitted = Binary
	case p.setsSecret(f.Path, before), p.setsSecret(f.Path, after):
		f.Omitted = Secret
	default:
		_, patch, _ := bytes.Cut(unified.Diff(oldName, before, newName, after), []byte("\n")) // the first line repeats the names
		f.Patch = hideSecrets(string(patch))
	}
	return nil
}
