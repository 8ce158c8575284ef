package api

import (
	"context"
	"net/http"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/auth/jobtoken"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

// jobAccess says which jobs a job token can access on a route, that is, which IDs may appear as
// {id} in the path. A job token is the credential with which a running job calls the API.
type jobAccess uint8

const (
	ownJob      jobAccess = 1 << iota // the job that owns the token, including its parts on other hosts
	ownCommands                       // the jobs that it has started on its own GPUs, as with rc exec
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
	"POST /v1/jobs":              noJob, // only to run a command inside the job, which the state machine enforces
	"POST /v1/jobs/{id}/kill":    ownCommands,
	"GET /v1/jobs/{id}/logs":     ownCommands,
	"GET /v1/jobs/{id}/stream":   ownCommands,
	"GET /v1/jobs/{id}/attach":   ownCommands,
	"GET /v1/jobs/{id}/tty/out":  ownCommands,
	"POST /v1/jobs/{id}/tty/in":  ownCommands,
	"POST /v1/streams/{id}":      noJob, // only the job's own streams; see auth.OwnScope
	"GET /v1/whoami":             noJob,
	"GET /v1/leader":             noJob, // lets the job reconnect its streams after a controller fails
}

// admitJob verifies a job token and its access to the requested route, and returns the caller's
// identity. The leader checks a forwarded request again.
func (s *server) admitJob(r *http.Request, claimed auth.Identity) (auth.Identity, error) {
	ref := *auth.Job(claimed)
	who, err := admitJobIn(auth.Table(s.Access), r, claimed)
	if err == nil {
		return who, nil
	}
	// The local state may be stale: this controller may not yet have applied the start of the
	// calling job, or of the job in the path. Retry with up-to-date state. A job's program can also
	// call the API before its host has reported the start, so wait for that report if necessary.
	ctx, cancel := context.WithTimeout(r.Context(), requestDeadline)
	defer cancel()
	for {
		v, err := s.viewAt(ctx, r, ReadOptions{})
		if err != nil {
			return auth.Identity{}, err
		}
		if v.LastJob() == 0 {
			return auth.Identity{}, errNotRestored
		}
		if j := v.Job(ref.Job); j == nil || j.State != model.JobAssigned || j.Lease != ref.Lease {
			return admitJobIn(v.View, r, claimed)
		}
		s.await(ctx, interest{job: ref.Job}, eventlog.After(v.Index()))
		if !pause(ctx) {
			return auth.Identity{}, refuse(wire.CodeOverloaded, "the host of job %s has not reported its start yet; try again", model.JobID(ref.Job)).
				with(steps.ShowLoad)
		}
	}
}

// errNotRestored is the response to a job token if the cluster has never had a job. Such a cluster
// is probably a fresh replacement for the cluster that issued the token, and is waiting for its
// backup. The error uses CodeNoLeader so that clients keep retrying until the backup is restored.
var errNotRestored = refuse(wire.CodeNoLeader, "this cluster is new, so it cannot verify job tokens; try again after its backup is restored").
	with(steps.ShowPeers)

var errJobToken = refuse(wire.CodeUnauthorized, "the job token is not valid: its attempt has ended, "+
	"or it started before all controllers were upgraded; use the %s of a running job, or a login", jobtoken.Env).with(steps.ShowLogin)

// admitJobIn verifies a job token and its access to the requested route against one snapshot of the
// cluster state. Unlike admitJob, it never waits or retries.
func admitJobIn(table *fsm.View, r *http.Request, claimed auth.Identity) (auth.Identity, error) {
	who, c, valid := auth.OfJob(table, *auth.Job(claimed), auth.Hash(claimed))
	if !valid {
		return auth.Identity{}, errJobToken
	}
	who.Address = claimed.Address
	access := jobTokenRoutes[r.Pattern]
	number, _ := model.ParseJobID(r.PathValue("id")) // no abbreviated IDs: they would reveal other jobs
	switch j := table.Job(number); {
	case access == noJob:
	case r.Pattern == wire.ServicePrefix: // a job calls services with its owner's access
	case j != nil && access&ownJob != 0 && c.Is(j):
	case j != nil && access&ownCommands != 0 && c.Started(j):
	default:
		return auth.Identity{}, refuse(wire.CodeForbidden,
			"the token of job %s can only describe, save and requeue that job, and start and control commands inside it; for anything else, use a login", c.For.ID()).
			with(steps.ShowSelf)
	}
	return who, nil
}

// actingFor returns the ID of the job whose permissions the caller's job token carries. It returns
// "" if the caller has no valid job token.
func (s *server) actingFor(who auth.Identity) string {
	if ref := auth.Job(who); ref != nil {
		if c, runs := auth.Table(s.Access).JobCaller(*ref); runs {
			return c.For.ID()
		}
	}
	return ""
}

// checkSubmitOfJob returns an error if the caller uses a job token to submit anything but a plain
// command inside a running job. The state machine would reject such a submission too, but this
// check runs first, before the request's options can cause any data to be read.
func checkSubmitOfJob(who auth.Identity, spec *model.JobSpec) error {
	if who.Role != model.RoleJob {
		return nil
	}
	if err := spec.CheckCommandOfJob(); err != nil {
		return refuse(wire.CodeForbidden, "%v", err).with(steps.ShowSelf)
	}
	return nil
}

// checkNoJobToken returns an error if an encoded Raft command contains a job token, a credential
// that must not be stored in the Raft log. Commands that restore a backup are exempt, because a
// backup must be restored unchanged.
func checkNoJobToken(cmd []byte) error {
	if jobtoken.Contains(cmd) && command.KindOf(cmd) != command.KindBackupPart {
		return badRequest("the request contains the value of %s, which must not be stored; remove it, because each job gets a token of its own", jobtoken.Env)
	}
	return nil
}
