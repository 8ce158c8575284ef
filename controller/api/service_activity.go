package api

import (
	"fmt"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/peer"
	"rcd/model"
	"rcd/wire"
)

// ServiceActivity is what the leader knows about a service beyond the replicated state, such as why
// its health probe is failing.
type ServiceActivity = peer.ServiceActivity

// LastUse returns the latest request that woke the service s or reset its idle timer, or nil if the
// leader knows of none. now is the cluster time.
func (g *Gateway) LastUse(s *model.Service, now time.Time) *wire.ServiceUse {
	return g.inner.LastUse(s, now)
}

// activityOf returns what the leader knows about a service only in memory, such as why its health
// probe is failing. It returns the zero value if that information is about a job other than the
// service's newest.
func (v *view) activityOf(s *model.Service) ServiceActivity {
	if a := v.info.Services[s.Name]; a.Job == s.Job {
		return a
	}
	return ServiceActivity{}
}

// addActivity adds to out the leader's unreplicated information about a service, such as why it is
// not ready.
func (v *view) addActivity(out *wire.Service, who auth.Identity, s *model.Service) {
	a := v.activityOf(s)
	if a.FailingMS > 0 {
		out.Unready = a.Cause
		out.Warnings = append(out.Warnings, "the program "+unreadyText(a))
	} else if who.Role == model.RoleAdmin || s.OwnedBy(who.Scope, "") { // the text can reveal the program's ports
		out.Loading = a.Cause
	}
	if s.OwnedBy(who.Scope, "") {
		out.LastRequest = a.LastRequest
	}
}

func unreadyText(a ServiceActivity) string {
	failing := (time.Duration(a.FailingMS) * time.Millisecond).Truncate(time.Minute)
	return fmt.Sprintf("has not been ready for %s: %s; after 5m, a new job replaces %s", model.FormatDuration(failing), a.Cause, model.JobID(a.Job))
}

// serviceProblems lists the services that are failing their probes or waiting for a device.
func (v *view) serviceProblems() (out []wire.Problem) {
	for _, s := range v.Services() {
		if a := v.activityOf(s); a.FailingMS > 0 {
			out = append(out, stated(wire.Problem{Code: wire.ProblemServiceUnready, Service: s.Name, Command: "rc service show " + s.Name},
				"service "+s.Name+" is not ready", ": it "+unreadyText(a)))
		}
		if j := v.Job(s.Job); s.State.HasJob() && j != nil && j.InQueue() {
			out = append(out, stated(wire.Problem{Code: wire.ProblemServiceWaits, Service: s.Name, Command: "rc why " + s.Name},
				"service "+s.Name+" cannot get a device", ", so its requests fail"))
		}
	}
	return out
}
