package workdir

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/bundle/unpack"
	"rcd/internal/nearest"
	"rcd/model"
	"rcd/wire"
)

// The search for a similar path delays the start of a job, so it has limits.
const (
	nearestTimeout = 10 * time.Second // total for all of a job's paths
	nearestLayers  = 4                // enough for an array, whose jobs mostly write the same names
	nearestNames   = 20_000
)

// missingPaths returns the wanted paths at which the loaded layers have no file, or nil.
func (p *plan) missingPaths(ctx context.Context, layers []model.Layer) *model.MissingPaths {
	searching, cancel := context.WithTimeout(ctx, nearestTimeout)
	defer cancel()
	var missing model.MissingPaths
	for i, wanted := range p.job.Wanted {
		switch {
		case p.brings(ctx, wanted):
		case len(missing.First) == model.MaxMissingPaths:
			missing.More++
		default:
			missing.First = append(missing.First, model.MissingPath{Index: uint32(i), Nearest: p.findNearest(searching, layers, wanted)})
		}
	}
	if len(missing.First) == 0 {
		return nil
	}
	return &missing
}

// brings reports whether a source job provides a file or symlink at or below the wanted path. It
// returns true on a read error, which install reports later.
func (p *plan) brings(ctx context.Context, wanted model.SourcePath) bool {
	for _, parts := range p.from[wanted.ID()] {
		for e, err := range unpack.Locate(ctx, parts) {
			if err != nil {
				return true
			}
			if e.Type != bundle.Dir && covers([]string{wanted.Path}, string(e.Path)) {
				return true
			}
		}
	}
	return false
}

// findNearest returns the source job's path that most resembles the missing one, or "". It lists
// the source again, because the first listing covered only the wanted paths.
func (p *plan) findNearest(ctx context.Context, layers []model.Layer, wanted model.SourcePath) string {
	if wanted.Path == "." {
		return ""
	}
	var whole wire.Layers
	for _, l := range layers {
		if l.From == wanted.ID() && len(whole.Layers) < nearestLayers {
			l.Only = nil
			whole.Layers = append(whole.Layers, l)
		}
	}
	job := p.job
	job.ID = bundle.Sum{}
	listed := p.dirs.newPlan(job, p.stage)
	defer listed.close()
	if err := listed.load(ctx, whole); err != nil {
		p.dirs.Log.Info("cannot list a source for the nearest path", "job", job.Number, "err", err)
		return ""
	}
	return nearestPath(wanted.Path, candidates(ctx, listed.from[wanted.ID()], wanted.Path))
}

// candidates returns the paths in layers that are no deeper than missing, or share its base name.
func candidates(ctx context.Context, layers [][]unpack.Part, missing string) (names []string) {
	for _, parts := range layers {
		for e, err := range unpack.Locate(ctx, parts) {
			if err != nil || len(names) == nearestNames {
				return names
			}
			name := string(e.Path)
			fits := strings.Count(name, "/") <= strings.Count(missing, "/") || path.Base(name) == path.Base(missing)
			if fits && name != missing && model.ValidNearest(name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// nearestPath suggests a name for missing. It prefers a likely typo, then the same base name, then
// the longest common prefix. It returns "" if nothing matches.
func nearestPath(missing string, names []string) string {
	if name := nearest.Word(missing, names); name != "" {
		return name
	}
	if i := slices.IndexFunc(names, func(name string) bool { return path.Base(name) == path.Base(missing) }); i >= 0 {
		return names[i]
	}
	best, most := "", 0
	for _, name := range names {
		n := 0
		for n < min(len(name), len(missing)) && name[n] == missing[n] {
			n++
		}
		if n > most {
			best, most = name, n
		}
	}
	return best
}
