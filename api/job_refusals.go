package api

import (
	"rcd/model"
	"rcd/wire"
)

// addRefusals adds to the public form of a job how often hosts have refused it, and which.
func addRefusals(out *wire.Job, j *model.Job) {
	out.Refusals = int(j.Refusals)
	for _, r := range j.RefusedBy {
		out.RefusedBy = append(out.RefusedBy, wire.Refusal{Host: r.Host, Cause: r.Cause.String(), Message: r.Text()})
	}
}
