package job

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"unicode"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/model"
	"rcd/wire"
)

// Continues returns the jobs whose training j continues: those that ran the same program, and from
// whose results it started, directly or through each other. It passes only through candidates, and
// skips a job that it cannot look up.
func Continues(ctx context.Context, c *client.Client, j *wire.Job, candidates []mirror.Job) (continued []mirror.Job) {
	for queue := []*earlierJob{earlierJobOf(j)}; len(queue) > 0; queue = queue[1:] {
		for _, id := range model.SourceIDs(queue[0].Sources) {
			hasID := func(other mirror.Job) bool { return other.ID == id }
			if !slices.ContainsFunc(candidates, hasID) || slices.ContainsFunc(continued, hasID) {
				continue
			}
			state, err := c.Job(ctx, id)
			if err != nil {
				continue
			}
			if source := earlierJobOf(state); source.Run.Program == queue[0].Run.Program {
				continued, queue = append(continued, source.Job), append(queue, source)
			}
		}
	}
	return continued
}

// markContinued reduces the files of a job that another has continued to those that have no later
// version in u. The other job may have left best.pt unchanged, or have written to another directory.
func (f *replacement) markContinued(u *upload) {
	later := map[string]bool{}
	for name, file := range u.generated {
		if f.Before(file.By) {
			later[seriesOf(name)] = true
		}
	}
	f.continued = true
	f.names = slices.DeleteFunc(f.names, f.deletes)
	f.added = slices.DeleteFunc(f.added, func(name string) bool { return later[seriesOf(name)] })
}

// seriesOf returns a path without its digits, which is the same for the successive checkpoints of a run.
func seriesOf(name string) string { return strings.Join(strings.FieldsFunc(name, unicode.IsDigit), "") }

// heirsOf returns the finished jobs among u.unfetched that started from the results of ids, directly or
// through each other. Once ids are fetched, these jobs could cause the next refusal.
func (r *Tracker) heirsOf(u *upload, ids []string) (heirs []string) {
	for _, id := range u.unfetched {
		j, known := cmp.Or(r.cachedJob(id, cacheListed), r.cachedJob(id, cacheFinished)), slices.Concat(ids, heirs)
		isKnown := func(source string) bool { return slices.Contains(known, source) }
		if j != nil && j.Bundle != "" && !isKnown(id.ID) && slices.ContainsFunc(model.SourceIDs(j.Sources), isKnown) {
			heirs = append(heirs, id.ID)
		}
	}
	return heirs
}

// continuedBySources returns those of candidates that a job in the new job's --from or --resume continues.
func (r *Tracker) continuedBySources(ctx context.Context, o client.SubmitOptions, candidates []mirror.Job) (continued []mirror.Job) {
	for _, id := range slices.DeleteFunc(model.SourceIDs(r.sources(o)), describe.IsArrayID) {
		if state, err := r.Client.Job(ctx, id); err == nil { // the submission reports an unknown job
			continued = append(continued, Continues(ctx, r.Client, state, candidates)...)
		}
	}
	return continued
}
