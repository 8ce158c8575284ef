package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// coarseTick is the coarsest file time resolution, which is FAT's. A file edited twice within this
// interval may have the same stamp both times.
const coarseTick = 2 * time.Second

// nativeSources lists the extensions of source files that PyTorch compiles into extensions.
var nativeSources = strings.Fields(".c .cc .cpp .cxx .c++ .h .hh .hpp .hxx .inc .inl .ipp .tpp .cu .cuh .hip .sycl")

// IsNativeSource reports whether a file is a C, C++ or CUDA source file.
func IsNativeSource(name string) bool {
	return slices.Contains(nativeSources, strings.ToLower(path.Ext(name)))
}

// Outgoing selects the files to upload for one submission.
type Outgoing struct {
	// Array is set for a job array, which does not receive ignored outputs.
	Array bool
	// Sources are the values of --from, and the job of --resume.
	Sources []string
	// MountPoints are the paths of the job's volumes in the project.
	MountPoints []string
	// Limit returns the maximum total upload size in bytes. It may wait for the cluster.
	Limit func() int64
	// Advisor supplies the volume suggestions in a Refusal.
	Advisor Advisor
	// CacheDir, if set, is the directory for worktree's cache, which speeds up building .git.
	CacheDir string
	// Dated, if set, can raise the NotBefore of entries. List calls it before it builds .git, whose
	// index depends on the modification times.
	Dated func(*Record, *worktree.Tree) error

	// Select sets the following fields. Warnings and Notes are lines for the user.
	Warnings []suggest.Message
	Notes    []string
	Mirror   model.Mirror
	// Withheld lists the output directories that an array does not receive, sorted.
	Withheld []string

	assumed int64 // sizes up to this are assumed to fit without calling Limit
}

// List calls Select and prepares the tree for upload: it hashes new files and adds a minimal .git
// directory.
func (o *Outgoing) List(ctx context.Context, r *Record) (*worktree.Tree, error) {
	o.assumed = quickToRead // lets git run before the cluster has reported its limit
	tree, err := o.list(ctx, r)
	o.assumed = 0
	// Select again if the real limit turns out to be too low for the chosen outputs.
	if err == nil && o.Mirror.Outputs && !o.fits(tree) {
		return o.list(ctx, r)
	}
	return tree, err
}

func (o *Outgoing) fits(tree *worktree.Tree) bool {
	return tree.Bytes <= o.assumed || tree.Bytes <= o.Limit()
}

func (o *Outgoing) list(ctx context.Context, r *Record) (*worktree.Tree, error) {
	tree, err := o.Select(ctx, r)
	tooLarge := err == nil && tree.Bytes > quickToRead && !o.fits(tree)
	if err != nil || tooLarge { // the caller rejects an oversized tree, so do not hash it
		return tree, err
	}
	if o.Mirror.Sources, err = r.identify(ctx, tree); err != nil {
		return nil, err
	}
	if o.Dated != nil {
		if err := o.Dated(r, tree); err != nil {
			return nil, err
		}
	}
	o.Mirror.Project = fmt.Sprintf("%x", sha256.Sum256([]byte(tree.Project(ctx))))
	tree.CacheDir = o.CacheDir
	if err := tree.AddGit(ctx); err != nil {
		tree.Notes = append(tree.Notes, fmt.Sprintf("cannot send .git: %v; if the job does not need it, add the line .git to .rcignore", err))
	}
	return tree, nil
}

// quickToRead is roughly the number of bytes that can be read in a second.
const quickToRead = 512 << 20

// Select returns the source files and the output folders to upload. The error can be a *Refusal.
func (o *Outgoing) Select(ctx context.Context, r *Record) (*worktree.Tree, error) {
	r.MountPoints = o.MountPoints
	tree, adopted, err := r.listAdopting(ctx)
	if err != nil {
		return nil, err
	}
	o.Warnings = slices.Concat(adopted, r.filledInWarnings(tree), r.asideWarnings(tree, o.Sources), r.partialWarnings(tree))
	_, offset := time.Now().Zone()
	o.Notes, o.Mirror = nil, model.Mirror{Path: tree.Dir, Zone: zoneName(), OffsetS: int32(offset)}
	if o.Array {
		withholdSweeps(tree)
		if left := r.foldersOf(tree, func(e worktree.Entry) bool { return e.Mirrored }); len(left) > 0 {
			o.Notes = append(o.Notes, "ignored generated files are not sent to job arrays: "+describe(left)+
				", so that no job resumes an earlier run; to send an input, add a line such as !/data to .rcignore")
			o.Withheld = nil
			for _, folder := range left {
				o.Withheld = append(o.Withheld, folder.name)
			}
			slices.Sort(o.Withheld)
		}
		drop(tree, func(e worktree.Entry) bool { return e.Mirrored })
		return tree, nil
	}
	if err := o.checkFetched(r, tree); err != nil {
		return nil, err
	}
	o.warnOfStaleSources(r, tree)
	going, err := o.fit(r, tree)
	if len(going) > 0 {
		o.Mirror.Outputs = true
		o.Notes = append(o.Notes, WithOutputs+describe(going))
	}
	return tree, err
}

// WithOutputs is the prefix of the note that lists the uploaded outputs.
const WithOutputs = "with generated files: "

// zoneName returns the name of this machine's time zone, or "".
func zoneName() string {
	name, set := os.LookupEnv("TZ")
	if !set {
		name = "/etc/localtime"
	}
	if name = strings.TrimPrefix(name, ":"); filepath.IsAbs(name) {
		target, _ := os.Readlink(name) // name may be a zoneinfo file rather than a symlink
		_, name, _ = strings.Cut(name+target, "zoneinfo/")
	}
	if _, err := time.LoadLocation(name); err != nil {
		return ""
	}
	return name
}

// drop removes the entries for which leaves returns true, except for top-level directories and
// directories that are not empty afterward.
func drop(tree *worktree.Tree, leaves func(worktree.Entry) bool) {
	var rest []worktree.Entry
	for _, e := range slices.Backward(tree.Entries) {
		filled := len(rest) > 0 && strings.HasPrefix(rest[len(rest)-1].Path, e.Path+"/")
		switch {
		case filled, !leaves(e), e.Mode.IsDir() && path.Dir(e.Path) == ".":
			rest = append(rest, e)
		case e.Mode.IsRegular():
			tree.Files, tree.Bytes = tree.Files-1, tree.Bytes-e.Size
		}
	}
	slices.Reverse(rest)
	tree.Entries = rest
}

// identify records the current contents of each file and sets its NotBefore. It returns a hash of
// the native source files for model.Mirror.Sources, or "" if there are none.
func (r *Record) identify(ctx context.Context, tree *worktree.Tree) (string, error) {
	var sources []byte
	for i := range tree.Entries {
		e := &tree.Entries[i]
		if e.Mode.IsDir() || ctx.Err() != nil {
			continue
		}
		f := r.identifyFile(e)
		if e.Mode.IsRegular() && f.Contents != r.Outputs[e.Path].Contents {
			e.NotBefore = f.NotBefore
		}
		if IsNativeSource(e.Path) {
			sources = fmt.Appendf(sources, "%q %s\n", e.Path, f.Contents)
		}
	}
	if sources == nil {
		return "", context.Cause(ctx)
	}
	return fmt.Sprintf("%x", sha256.Sum256(sources)), context.Cause(ctx)
}

// identifyFile updates and returns the r.Sent entry for a file or symlink, hashing it if necessary.
func (r *Record) identifyFile(e *worktree.Entry) *sentFile {
	f := r.Sent[e.Path]
	if f == nil {
		f = &sentFile{First: r.Submits + 1}
		r.Sent[e.Path] = f
	}
	f.Ignored = e.Ignored
	if e.Mode.IsRegular() && f.Stamp == e.Stamp {
		return f
	}
	// Avoid hashing a file that has not changed since it was fetched.
	fetched := r.Outputs[e.Path]
	contents := fetched.Contents
	if contents == "" || fetched.Size != e.Size || fetched.Modified != e.Modified {
		contents, _ = ContentsOf(r.root, e.Path, e.Size) // the upload reports the error
	}
	if f.Contents != "" && f.Contents != contents {
		f.Spans, f.NotBefore = nil, After(r.Built)
	}
	f.Contents, f.Stamp = contents, e.Stamp
	// Hash the file again next time if it was unreadable or too recent for a reliable stamp.
	if contents == "" || time.Since(time.Unix(0, e.Changed)).Abs() < coarseTick {
		f.Stamp = worktree.Stamp{}
	}
	return f
}

// Commit records that the tree from Outgoing.List was uploaded as a bundle, and forgets deleted
// files.
func (r *Record) Commit(bundle string, tree *worktree.Tree) {
	r.Submits++
	r.Bundles[bundle] = submit{r.Submits, time.Now()}
	sent := make(map[string]bool, len(tree.Entries))
	for _, e := range tree.Entries {
		sent[e.Path] = true
		switch f := r.Sent[e.Path]; {
		case f == nil, e.Mode.IsDir():
		case f.wasIn(r.Submits - 1):
			f.Spans[len(f.Spans)-1][1] = r.Submits
		default:
			f.Spans = append(f.Spans, [2]int{r.Submits, r.Submits})
		}
	}
	maps.DeleteFunc(r.Sent, func(name string, _ *sentFile) bool {
		if tree.InVolume(name) {
			return true
		}
		return !sent[name] && r.lacks(name)
	})
	maps.DeleteFunc(r.Outputs, func(name string, _ Output) bool { return !sent[name] && !tree.InVolume(name) && r.lacks(name) })
}
