package api

import (
	"rcd/model"
	"rcd/wire"
)

// addRefusals records in out how often hosts have refused to start the job, and which hosts did.
func addRefusals(out *wire.Job, j *model.Job) {
	out.Refusals = int(j.Refusals)
	for _, r := range j.RefusedBy {
		out.RefusedBy = append(out.RefusedBy, wire.Refusal{Host: r.Host, Cause: r.Cause.String(), Message: r.Text()})
	}
}
