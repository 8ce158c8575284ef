package api

import (
	"rcd/model"
	"rcd/wire"
)

// addRefusals records in out how often a host could not start job j because of a local problem,
// such as a missing Unix account, and which hosts those were.
func addRefusals(out *wire.Job, j *model.Job) {
	out.Refusals = int(j.Refusals)
	for _, r := range j.RefusedBy {
		out.RefusedBy = append(out.RefusedBy, wire.Refusal{Host: r.Host, Cause: r.Cause.String(), Message: r.Text()})
	}
}
