package workdir

import (
	"context"
	"fmt"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
)

// MissingPathError means that a job requested a path with --from at which the earlier job, or every
// member of the earlier array, has no file. It omits the path, because all users can read why a job
// ended.
type MissingPathError struct {
	Source string // the ID of the earlier job or array
}

func (e *MissingPathError) Error() string {
	return fmt.Sprintf("a --from path is not among the results of %s; list them: rc files %[1]s", e.Source)
}

// checkWanted returns a *MissingPathError if the loaded layers have no file at a wanted path.
// Otherwise, it returns the sources that were requested as a whole and have no results, or nil. The
// job starts without those, because the first step of a workflow may not have a checkpoint yet.
func (p *plan) checkWanted(ctx context.Context) (*model.MissingPaths, error) {
	var empty model.MissingPaths
	for i, wanted := range p.job.Wanted {
		switch {
		case p.brings(ctx, wanted):
		case wanted.Path != ".":
			return nil, &MissingPathError{Source: wanted.ID()}
		case len(empty.First) == model.MaxMissingPaths:
			empty.More++
		default:
			empty.First = append(empty.First, model.MissingPath{Index: uint32(i)})
		}
	}
	if len(empty.First) == 0 {
		return nil, nil //nolint:nilnil // every source has results
	}
	return &empty, nil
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
