package fetch

import (
	"context"
	"errors"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
)

// suggestVolumes adds advice about the results that were too large to download: to err if the disk
// is full, and otherwise to the report.
func (t *transfer) suggestVolumes(ctx context.Context, err error) error {
	full := errors.Is(err, ErrFull)
	var names []string
	for _, r := range t.results {
		fillsDisk := full && r.Bytes > smallFile
		if r.state == fetchplan.Postponed || fillsDisk {
			names = append(names, r.Path)
		}
	}
	advice := t.cluster.ResultsAdvice(ctx, t.job, names)
	if full && len(advice) > 0 {
		return suggest.Wrap(err, advice...)
	}
	t.report.advice = advice
	return err
}

// sendAdvice returns how later jobs can receive an ignored path of the project.
func (t *transfer) sendAdvice(name string) []suggest.Step {
	tree, err := worktree.ListExcept(context.Background(), t.origin.Dir, nil, t.mountPoints())
	if err != nil { // the next submission reports it
		tree = &worktree.Tree{Dir: t.origin.Dir}
	}
	return t.advisor.ForIgnored(tree, name, "Send it next time")
}
