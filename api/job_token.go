package api

import (
	"context"
	"net/http"

	"rcd/api/internal/auth"
	"rcd/api/internal/eventlog"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/jobtoken"
	"rcd/model"
	"rcd/wire"
)

// jobAccess is what the token of a job can name in the path of a route.
type jobAccess uint8

const (
	ownJob      jobAccess = 1 << iota // the job itself, on each of its hosts
	ownCommands                       // the commands that it has started
	noJob                             // the path names no job
)

// jobTokenRoutes are the only routes for the token of a job. Their handlers see the caller as the owner of
// that job.
var jobTokenRoutes = map[string]jobAccess{
	"GET /v1/jobs/{id}":          ownJob | ownCommands,
	"GET /v1/jobs/{id}/gpus":     ownJob | ownCommands,
	"POST /v1/jobs/{id}/requeue": ownJob,
	"POST /v1/jobs/{id}/save":    ownJob,
	"GET /v1/jobs/{id}/save":     ownJob,
	"POST /v1/jobs":              noJob, // the lease table accepts only a command inside the job
	"POST /v1/jobs/{id}/kill":    ownCommands,
	"GET /v1/jobs/{id}/logs":     ownCommands,
	"GET /v1/jobs/{id}/stream":   ownCommands,
	"GET /v1/jobs/{id}/attach":   ownCommands,
	"GET /v1/jobs/{id}/tty/out":  ownCommands,
	"POST /v1/jobs/{id}/tty/in":  ownCommands,
	"POST /v1/streams/{id}":      noJob, // only its own, see auth.OwnScope
	"GET /v1/whoami":             noJob,
	"GET /v1/leader":             noJob, // so that its streams leave a controller that has failed
}

// admitJob checks the token of a job and its access to the route of a request, and returns its identity. The
// leader checks a forwarded request again.
func (s *server) admitJob(r *http.Request, claimed Identity) (Identity, error) {
	ref := *auth.Job(claimed)
	who, err := admitJobIn(auth.Table(s.Access), r, claimed)
	if err == nil {
		return who, nil
	}
	// This controller may not have applied the start of the job, or its command. A program can also be faster
	// than the report of its start.
	ctx, cancel := context.WithTimeout(r.Context(), requestDeadline)
	defer cancel()
	for {
		v, err := s.viewAt(ctx, r, ReadOptions{})
		if err != nil {
			return Identity{}, err
		}
		if v.LastJob() == 0 {
			return Identity{}, errNotRestored
		}
		if j := v.Job(ref.Job); j == nil || j.State != model.JobAssigned || j.Lease != ref.Lease {
			return admitJobIn(v.View, r, claimed)
		}
		if s.await(ctx, interest{job: ref.Job}, eventlog.After(v.Index())); !pause(ctx) {
			return Identity{}, refuse(wire.CodeOverloaded, "the host of job %s has not reported its start yet; try again", model.JobID(ref.Job))
		}
	}
}

// errNotRestored is an outage, which clients outlast: a cluster that never had a job has probably
// replaced the lost one of the caller.
var errNotRestored = refuse(wire.CodeNoLeader, "this cluster is new, so it cannot verify job tokens; try again after its backup is restored")

var errJobToken = refuse(wire.CodeUnauthorized, "the job token is not valid: its attempt has ended, "+
	"or it started before all controllers were upgraded; use the %s of a running job, or a login", jobtoken.Env)

// admitJobIn is admitJob for one state of the lease table.
func admitJobIn(table *fsm.View, r *http.Request, claimed Identity) (Identity, error) {
	who, c, valid := auth.OfJob(table, *auth.Job(claimed), auth.Hash(claimed))
	if !valid {
		return Identity{}, errJobToken
	}
	who.Address = claimed.Address
	access := jobTokenRoutes[r.Pattern]
	number, _ := model.ParseJobID(r.PathValue("id")) // no prefixes: they would show which other jobs exist
	switch j := table.Job(number); {
	case access == noJob:
	case r.Pattern == wire.ServicePrefix: // it calls services as its owner
	case j != nil && access&ownJob != 0 && c.Is(j):
	case j != nil && access&ownCommands != 0 && c.Started(j):
	default:
		return Identity{}, refuse(wire.CodeForbidden,
			"the token of job %s can only describe, save and requeue that job, and start and control commands inside it; for anything else, use a login", c.For.ID())
	}
	return who, nil
}

// actingFor returns the ID of the job whose rights a caller has, or "".
func (s *server) actingFor(who Identity) string {
	if ref := auth.Job(who); ref != nil {
		if c, runs := auth.Table(s.Access).JobCaller(*ref); runs {
			return c.For.ID()
		}
	}
	return ""
}

// checkSubmitOfJob refuses a submit with the token of a job that the lease table would reject whatever the job
// is, before the submit can read anything.
func checkSubmitOfJob(who Identity, spec *model.JobSpec) error {
	if who.Role != model.RoleJob {
		return nil
	}
	if err := spec.CheckCommandOfJob(); err != nil {
		return refuse(wire.CodeForbidden, "%v", err)
	}
	return nil
}

// checkNoJobToken refuses an encoded command that would store the token of a job in the log. A backup is
// restored as it is.
func checkNoJobToken(cmd []byte) error {
	if jobtoken.Contains(cmd) && command.KindOf(cmd) != command.KindBackupPart {
		return badRequest("the request contains the value of %s, which must not be stored; remove it, because each job gets a token of its own", jobtoken.Env)
	}
	return nil
}
