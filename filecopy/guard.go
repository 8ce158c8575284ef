package filecopy

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// Guard prevents a Pull from overwriting local files. It is consulted for files and links that the
// sender found in a directory or through a pattern, but not for sources that the user named
// explicitly. Calls can be concurrent.
type Guard interface {
	// Protects reports whether a remote file must not overwrite a local file that differs.
	Protects(Arrival) bool
	// Kept is called with the path of each local file that was protected. It must not block.
	Kept(path string)
}

// Arrival describes an incoming file or link.
type Arrival struct {
	Name     string    // base name
	Size     int64     // files only
	Modified time.Time // files only
	Target   string    // symlinks only
	// Unchanged is set if the job started with this file and did not modify it.
	Unchanged bool
	// Path is the slash-separated path relative to the source.
	Path string
}

// keepAll is the Guard that implements Options.NoClobber by protecting every existing file.
type keepAll struct {
	mu   sync.Mutex // guards kept
	kept []string
}

// Protects implements Guard.
func (*keepAll) Protects(Arrival) bool { return true }

// Kept implements Guard.
func (k *keepAll) Kept(path string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.kept = append(k.kept, printable(path))
}

// note returns a message that lists the first few kept files. Call it only after the copy has
// ended.
func (k *keepAll) note() string {
	const maxNames = 20
	slices.Sort(k.kept)
	names := strings.Join(k.kept[:min(len(k.kept), maxNames)], ", ")
	if more := len(k.kept) - maxNames; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return "kept your " + names + ", although the source differs; to download its version, choose another destination, or omit --no-clobber to overwrite yours"
}

// guarded reports whether entry i must not overwrite the existing local file, described by there.
func (r *receiver) guarded(i int, e *entry, dir *os.Root, name string, there fs.FileInfo) bool {
	if r.guard == nil || there == nil || e.Type == typeDir {
		return false
	}
	source := string(e.Path)
	if i == 0 { // a single-file copy; Name is set only if a pattern matched the file
		source = string(e.Name)
	}
	isSource := i == 0 || len(r.sources) > 1
	// A source that the user named explicitly may replace a local file.
	named := source == "" || (isSource && slices.ContainsFunc(r.sources, func(from string) bool { return nameOf(from) == source }))
	if named && !r.guardsNamed {
		return false
	}
	// An entry that already matches the local file needs no protection.
	if e.Type == typeLink {
		if to, err := dir.Readlink(name); err == nil && to == string(e.Target) {
			return false
		}
	} else if r.looksCurrent(i, e, there) && permissions(there)|addedMode == e.Mode {
		return false
	}
	return r.guard.Protects(arrivalOf(source, e))
}

func arrivalOf(source string, e *entry) Arrival {
	return Arrival{Name: path.Base(source), Path: source, Size: e.Size, Modified: time.Unix(0, e.Modified), Target: string(e.Target), Unchanged: e.Unchanged}
}

// skipProtected leaves a protected local file untouched. If only the modification time is known to differ,
// it asks the sender to compare checksums, so that identical files are not reported as conflicts.
func (r *receiver) skipProtected(ctx context.Context, i int, e *entry, dir *os.Root, name string, there fs.FileInfo) error {
	if e.Type != typeFile || !there.Mode().IsRegular() || there.Size() != e.Size {
		r.settle(e.Size, 0)
		r.reportProtected(e)
		return nil
	}
	if e.Size == 0 || r.looksCurrent(i, e, there) {
		r.settle(e.Size, 0)
		r.deliver(i, *e)
		return nil
	}
	f, err := dir.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	in := &incoming{entry: e, want: want{Index: i}, sum: sha256.New(), compareOnly: true}
	if in.want.From, err = readInto(in.sum, f, e.Size, r.buf, func() error { return r.working(ctx) }); err != nil {
		return err
	}
	in.want.Sum = in.sum.Sum(nil)
	return r.request(ctx, in, nil)
}

// discard finishes the checksum comparison of a protected file and deletes any received data. The
// sender transmits data only if the files differ.
func (r *receiver) discard(in *incoming, dir *os.Root) error {
	if !in.isEqual() {
		r.reportProtected(in.entry)
	}
	if in.part == nil {
		return nil
	}
	return dir.Remove(in.part.name)
}

// isEqual reports whether the sender has found a compared file equal to its own.
func (in *incoming) isEqual() bool { return in.begin.From > 0 && in.begin.From == in.begin.Size }

func (r *receiver) reportProtected(e *entry) {
	r.leaveOut(e)
	if r.target.file != "" {
		r.guard.Kept(r.target.path)
		return
	}
	r.guard.Kept(filepath.Join(r.target.path, filepath.FromSlash(string(e.Path))))
}
