package job

import (
	"rcd/client"
	"rcd/wire"
)

// Disturbance returns wire.Disturbance of the ended job, on all its hosts. If the other hosts cannot be
// read, it covers only the first one.
func (r *Tracker) Disturbance() string {
	if len(client.Ranks(r.Job)) > 1 && len(r.Job.Used.Conditions()) > 0 {
		if view, err := r.Client.JobView(r.ctx, r.Job.ID); err == nil {
			return wire.Disturbance(view.Ranks...)
		}
	}
	return wire.Disturbance(*r.Job)
}
