package job

import (
	"fmt"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/wire"
)

// checkParents refuses to rerun a pipeline step before its input exists. A rerun does not inherit
// --after or --after-any, so it would start immediately and read whatever an older run left behind.
func (r *Tracker) checkParents(a *Again, earlier *wire.Job) error {
	if chosenByUser := len(r.After) + len(r.AfterAny) + len(valueOf(a.Changes.From)); chosenByUser > 0 {
		return nil
	}
	var failed, unfinished, flags []string
	p := pipeline{Cluster: r.Cluster, replaced: map[string]string{}}
	for _, id := range slices.Concat(earlier.After, earlier.AfterAny) {
		if slices.Contains(earlier.From, id) { // the rerun inherits --from, which waits
			continue
		}
		needsSuccess := slices.Contains(earlier.After, id)
		latest := p.parent(r.ctx, id, needsSuccess)
		if latest == "" {
			continue
		}
		parent, err := r.readSubmitted(r.ctx, latest)
		switch {
		case err != nil:
			return err
		case !parent.ended && needsSuccess:
			unfinished, flags = append(unfinished, latest), append(flags, "--after "+latest)
		case !parent.ended:
			unfinished, flags = append(unfinished, latest), append(flags, "--after-any "+latest)
		case parent.failed() && needsSuccess:
			failed, flags = append(failed, latest), append(flags, "--after-any "+latest)
		}
	}
	if flags == nil {
		return nil
	}
	problem := fmt.Sprintf("%s depends on %s, which must finish first", a.ID, strings.Join(unfinished, " and "))
	advice := "to wait, add "
	if failed != nil {
		problem = fmt.Sprintf("%s depends on %s, which did not succeed", a.ID, strings.Join(failed, " and "))
		advice = "first run rc again " + failed[0] + ", or to continue anyway, add "
	}
	if a.InHold || a.Changes.NoWait { // such a job cannot have dependencies, so no flag would help
		r.emit(Warning{Text: problem})
		return nil
	}
	return &failure.Usage{Text: problem + "; " + advice + strings.Join(flags, " ")}
}
