package controller

import (
	"rcd/controller/api"
	"rcd/fsm"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// serviceActivity returns, by service name, when each service last received a request and, if the
// service is not ready, why not (api.ReadInfo.Services). A follower returns the last report that it
// received from a leader. The caller must not modify the map.
func (c *Controller) serviceActivity(view *fsm.View) map[string]api.ServiceActivity {
	if !c.Leader().Self {
		if last := c.activity.Load(); last != nil {
			return *last
		}
		return nil
	}
	services := view.Services()
	if len(services) == 0 {
		return nil
	}
	unready, all := c.unreadyJobs(view), map[string]api.ServiceActivity{}
	for _, s := range services {
		a := api.ServiceActivity{Job: s.Job, LastRequest: c.gateway.LastUse(s, c.now(view))}
		if s.State.HasJob() {
			r := unready[s.Job]
			a.Cause, a.FailingMS = textfmt.Ellipsis(r.Cause, wire.MaxLastLine), r.FailingMS
		}
		all[s.Name] = a
	}
	return all
}

// unreadyJobs returns the hosts' reports of service jobs that are not ready, by job number. It
// ignores a report unless the host is connected and runs the job's current attempt.
func (c *Controller) unreadyJobs(view *fsm.View) map[uint64]wire.UnreadyJob {
	reports := map[uint64]wire.UnreadyJob{}
	for _, h := range c.hub.Contacts() {
		for _, r := range h.Unready {
			if j := view.Job(r.Job); h.Attached && j != nil && j.Host == h.Host && j.Lease == r.Lease {
				reports[r.Job] = r
			}
		}
	}
	return reports
}
