package mirror

import (
	"time"

	"rcd/internal/files/checkpoint"
	"rcd/internal/files/worktree"
)

// Generated describes a file or symlink of an upload that a fetch wrote, or one of the user's own
// that jobs commonly rewrite.
type Generated struct {
	By       Job   // zero if no fetch has written the file
	Own      bool  // tracked or created by the user, like a model that is committed to git
	Modified int64 // of the local file, in Unix nanoseconds
	Final    bool  // as in Output
}

// IsOlderThan reports whether the file was last modified before a time on a host.
func (g Generated) IsOlderThan(modified time.Time) bool {
	return g.Modified < modified.Truncate(time.Microsecond).UnixNano() // Windows drops nanoseconds
}

// HasUnfetched reports whether any job may have results that are not in place, or wrote a model
// outside the project.
func (r *Record) HasUnfetched() bool {
	for _, progress := range r.Jobs {
		if progress.NeedsReminder() || progress.OutsideModel != nil {
			return true
		}
	}
	return len(r.Aside) > 0
}

// IsModelOrData reports whether a file of the user's is of a kind that jobs produce for each other.
func IsModelOrData(name string) bool {
	return checkpoint.HasModelExtension(name) || checkpoint.IsDataset(name)
}

// GeneratedIn returns the generated files in a tree from List, and the user's own models and data.
func (r *Record) GeneratedIn(tree *worktree.Tree) map[string]Generated {
	all := map[string]Generated{}
	for _, e := range tree.Entries {
		own := !r.IsOutput(e)
		if !e.Mode.IsDir() && (!own || IsModelOrData(e.Path)) {
			o := r.Outputs[e.Path]
			all[e.Path] = Generated{By: o.By, Own: own, Modified: e.Modified, Final: o.Final}
		}
	}
	return all
}

// GeneratedInBundle returns the generated files of an earlier upload that no later upload changed.
func (r *Record) GeneratedInBundle(bundle string) map[string]Generated {
	all := map[string]Generated{}
	for name, o := range r.Outputs {
		if (!o.Code || IsModelOrData(name)) && r.WasGiven(bundle, name, o.Contents) {
			all[name] = Generated{By: o.By, Own: o.Code, Modified: o.Modified, Final: o.Final}
		}
	}
	return all
}

// SentIn reports whether a bundle included the most recently uploaded version of a file.
func (r *Record) SentIn(bundle, name string) bool {
	f := r.Sent[name]
	return f != nil && f.wasIn(r.Bundles[bundle].Number)
}

// ChangesAside returns how a job's set-aside results differ from the last upload. changes has the
// modification time of each set-aside file, and zero for a path that the job deleted.
func (r *Record) ChangesAside(j Job) (changes map[string]time.Time, sizes map[string]int64) {
	changes, sizes = map[string]time.Time{}, map[string]int64{}
	aside, diverted := r.Aside[j], map[string]bool{}
	for name, entry := range aside.Entries {
		if entry.At == "" {
			continue
		}
		info, err := r.root.Lstat(entry.At)
		if err != nil {
			continue
		}
		diverted[FolderOf(name, false)] = true
		if sent := r.Sent[name]; sent == nil || sent.Contents != entry.Contents {
			changes[name], sizes[name] = info.ModTime(), info.Size()
		}
	}
	for _, name := range aside.Deleted {
		if !aside.Lost && diverted[FolderOf(name, false)] {
			changes[name] = time.Time{}
		}
	}
	return changes, sizes
}

// IsSuperseded reports whether a job was continued, or another job has replaced one of its models
// after it wrote the last. changes has the modification times of the job's files.
func (r *Record) IsSuperseded(j Job, changes map[string]time.Time) bool {
	var own, others int64
	for name, modified := range changes {
		if !checkpoint.HasModelExtension(name) || modified.IsZero() {
			continue
		}
		own = max(own, modified.UnixNano())
		if o := r.Outputs[name]; o.By != j {
			others = max(others, o.Modified)
		}
	}
	return others > own || r.Jobs[j].Continued
}
