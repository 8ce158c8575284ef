package model

import (
	"fmt"
	"slices"
	"strings"
)

// A source is an earlier job or array whose results a new job starts with. A submission names each
// source as ID, or as ID:PATH if the job needs only that path from its results.

// MaxSourcePaths limits JobSpec.FromPaths.
const MaxSourcePaths = 64

// ID returns the ID of the job or the array.
func (p SourcePath) ID() string { return Dependency{Job: p.Job, Array: p.Array}.ID() }

// SourceIDs returns the distinct IDs in a list of ID or ID:PATH arguments, in order of first
// appearance.
func SourceIDs(sources []string) (ids []string) {
	seen := map[string]bool{}
	for _, source := range sources {
		if id, _, _ := strings.Cut(source, ":"); !seen[id] {
			seen[id] = true
			ids = append(ids, id)
		}
	}
	return ids
}

// ParseSourcePaths parses --from arguments (ID or ID:PATH) into JobSpec.From and FromPaths. If an
// ID appears without a path or with ".", all results of that job or array are requested, and any
// other paths for it are dropped. The error is a message for the submitter.
func ParseSourcePaths(sources []string) (from []Dependency, paths []SourcePath, err error) {
	if len(sources) == 0 {
		return nil, nil, nil
	}
	whole, seen := map[string]bool{}, map[SourcePath]bool{}
	for _, source := range sources {
		id, typed, narrowed := strings.Cut(source, ":")
		named, err := ParseSources([]string{id})
		if err != nil {
			return nil, nil, err
		}
		p := SourcePath{Job: named[0].Job, Array: named[0].Array, Path: "."}
		if narrowed {
			if p.Path, err = CleanResultPath(typed); err != nil {
				return nil, nil, err
			}
		}
		if p.Path == "." {
			whole[p.ID()] = true
		} else if !seen[p] {
			seen[p] = true
			paths = append(paths, p)
		}
	}
	from, err = ParseSources(SourceIDs(sources))
	return from, slices.DeleteFunc(paths, func(p SourcePath) bool { return whole[p.ID()] }), err
}

// NamedSources returns the job's --from arguments as ID or ID:PATH. It reverses ParseSourcePaths.
func (s *JobSpec) NamedSources() (sources []string) {
	for _, d := range s.From {
		paths := s.PathsOf(d)
		if len(paths) == 0 {
			sources = append(sources, d.ID())
		}
		for _, p := range paths {
			sources = append(sources, d.ID()+":"+p)
		}
	}
	return sources
}

func (s *JobSpec) checkSourcePaths() error {
	if len(s.FromPaths) > MaxSourcePaths {
		return fmt.Errorf("a job can name at most %d paths of its sources; name their directories", MaxSourcePaths)
	}
	for _, p := range s.FromPaths {
		clean, err := CleanResultPath(p.Path)
		switch {
		case err != nil:
			return err
		case clean != p.Path:
			return fmt.Errorf("the path %.100q of %s is not in its shortest form; use %.100q", p.Path, p.ID(), clean)
		case !slices.ContainsFunc(s.From, func(d Dependency) bool { return d.Job == p.Job && d.Array == p.Array }):
			return fmt.Errorf("the job names a path of %s, which is not among its sources; add it to from", p.ID())
		}
	}
	return nil
}
