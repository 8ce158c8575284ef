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

// jobAccess specifies which jobs may be named in a route's path by a job token, the credential with
// which a running job calls the API.
type jobAccess uint8

const (
	ownJob      jobAccess = 1 << iota // the job itself, on each of its hosts
	ownCommands                       // the commands that the job has started on its own GPUs
	noJob                             // the path names no job
)

// jobTokenRoutes are the only routes that accept a job token. Their handlers treat the caller as
// the job's owner.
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
	"POST /v1/streams/{id}":      noJob, // only the job's own streams; see auth.OwnScope
	"GET /v1/whoami":             noJob,
	"GET /v1/leader":             noJob, // lets the job's streams move off a failed controller
}

// admitJob verifies a job token and its access to the requested route, and returns the caller's
// identity. The leader checks a forwarded request again.
func (s *server) admitJob(r *http.Request, claimed Identity) (Identity, error) {
	ref := *auth.Job(claimed)
	who, err := admitJobIn(auth.Table(s.Access), r, claimed)
	if err == nil {
		return who, nil
	}
	// Retry with current state, because this controller may not yet have applied the start of the
	// job or of the command in the path. A program can also call the API before its host has
	// reported the start.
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

// errNotRestored is returned for a job token by a cluster that has never had a job. Such a cluster
// is probably an empty replacement for the one that issued the token. The error has the code of an
// outage, so that clients keep retrying until the backup is restored.
var errNotRestored = refuse(wire.CodeNoLeader, "this cluster is new, so it cannot verify job tokens; try again after its backup is restored")

var errJobToken = refuse(wire.CodeUnauthorized, "the job token is not valid: its attempt has ended, "+
	"or it started before all controllers were upgraded; use the %s of a running job, or a login", jobtoken.Env)

// admitJobIn performs the checks of admitJob against a single view of the lease table.
func admitJobIn(table *fsm.View, r *http.Request, claimed Identity) (Identity, error) {
	who, c, valid := auth.OfJob(table, *auth.Job(claimed), auth.Hash(claimed))
	if !valid {
		return Identity{}, errJobToken
	}
	who.Address = claimed.Address
	access := jobTokenRoutes[r.Pattern]
	number, _ := model.ParseJobID(r.PathValue("id")) // prefix matching would reveal which other jobs exist
	switch j := table.Job(number); {
	case access == noJob:
	case r.Pattern == wire.ServicePrefix: // a job calls services with its owner's access
	case j != nil && access&ownJob != 0 && c.Is(j):
	case j != nil && access&ownCommands != 0 && c.Started(j):
	default:
		return Identity{}, refuse(wire.CodeForbidden,
			"the token of job %s can only describe, save and requeue that job, and start and control commands inside it; for anything else, use a login", c.For.ID())
	}
	return who, nil
}

// actingFor returns the ID of the job on whose behalf the caller acts, or "" if the caller has no
// valid job token.
func (s *server) actingFor(who Identity) string {
	if ref := auth.Job(who); ref != nil {
		if c, runs := auth.Table(s.Access).JobCaller(*ref); runs {
			return c.For.ID()
		}
	}
	return ""
}

// checkSubmitOfJob refuses a submission that no job token is allowed to make. The lease table would
// reject it too, but this check runs before the submission can read anything.
func checkSubmitOfJob(who Identity, spec *model.JobSpec) error {
	if who.Role != model.RoleJob {
		return nil
	}
	if err := spec.CheckCommandOfJob(); err != nil {
		return refuse(wire.CodeForbidden, "%v", err)
	}
	return nil
}

// checkNoJobToken refuses an encoded command that would store a job token in the Raft log. Backups
// are exempt, because they must be restored unchanged.
func checkNoJobToken(cmd []byte) error {
	if jobtoken.Contains(cmd) && command.KindOf(cmd) != command.KindBackupPart {
		return badRequest("the request contains the value of %s, which must not be stored; remove it, because each job gets a token of its own", jobtoken.Env)
	}
	return nil
}
