package slurm

import (
	"context"
	"errors"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/job"
	"rcd/model"
)

// resultsRequest is the translation of --results, --no-results and --from.
type resultsRequest struct {
	paths   []string
	none    bool
	sources []string // as given, until resolveSources
}

// repeatable reports whether an option of sbatch can have several values. Those of one source replace those of another.
func repeatable(long string) bool { return long == "results" || long == "from" }

// readResultsRequest reads the options about results.
func readResultsRequest(s *sbatchSettings) (q resultsRequest) {
	s.keepOne("results", "no-results")
	q.none = s.has("no-results")
	for _, o := range s.list {
		switch o.long {
		case "results":
			paths, err := joboption.ResultPaths(o.String(), []string{o.value})
			q.paths = append(q.paths, paths...)
			if err != nil {
				s.problems = append(s.problems, failure.Of(err).Message.Err())
			}
		case "from":
			q.sources = append(q.sources, splitOutsideBrackets(o.value)...)
			if strings.Trim(o.value, ",") == "" {
				s.reject("from", errors.New("the job ID is missing; use the number that sbatch printed"))
			}
		}
	}
	return q
}

// needsDirectory reports whether the job gets a directory of its own, also without --sync.
func (q *resultsRequest) needsDirectory() bool { return len(q.paths)+len(q.sources) > 0 }

// resolveSources replaces the IDs of Slurm by those of rc. It keeps their order, because later sources replace the
// files of earlier ones.
func (q *resultsRequest) resolveSources(ctx context.Context, connect func() (job.Cluster, error)) error {
	var all []string
	for _, source := range q.sources {
		text, _, _ := strings.Cut(source, ":")
		ids := []string{text}
		if _, err := model.ParseSources(ids); err != nil {
			cluster, err := connect()
			if err != nil {
				return err
			}
			if ids, err = parentIDs(ctx, cluster.Client, ids); err != nil {
				return err
			}
		}
		for _, id := range ids {
			all = append(all, id+source[len(text):])
		}
	}
	var err error
	q.sources, err = job.SourceIDs("--from", all)
	return err
}
