package auth

import (
	"crypto/subtle"
	"strings"

	"rcd/fsm"
	"rcd/model"
)

// OfJob verifies a job token and returns its identity. It returns false unless the attempt ref is
// running and its secret has the given hash. The identity has the Scope and Name of the job's
// owner, so the caller must restrict what it is allowed to do.
func OfJob(view *fsm.View, ref model.JobRef, hash []byte) (Identity, fsm.JobCaller, bool) {
	c, runs := view.JobCaller(ref)
	if !runs || subtle.ConstantTimeCompare(c.Self.CredentialHash, hash) != 1 {
		return Identity{}, fsm.JobCaller{}, false
	}
	return Identity{Role: model.RoleJob, Scope: c.For.Identity, Name: c.For.Submitter, hash: string(hash), job: ref}, c, true
}

// ClaimsJob returns a provisional identity for a job token that OfJob has not yet verified. The
// identity has no scope or name, so it owns nothing.
func ClaimsJob(ref model.JobRef, hash []byte, address string) Identity {
	return Identity{Role: model.RoleJob, Address: address, hash: string(hash), job: ref}
}

// Job returns the attempt whose token the caller uses, or nil.
func Job(who Identity) *model.JobRef {
	if who.Role != model.RoleJob {
		return nil
	}
	return &who.job
}

const jobScopePrefix = "job="

// OwnScope returns the namespace for a caller's request IDs and streams. Each attempt of a job has
// its own, so reusing a request ID of the owner or of an earlier attempt never reveals the result
// of that request.
func OwnScope(who Identity) string {
	if who.Role != model.RoleJob {
		return who.Scope
	}
	return jobScopePrefix + model.JobID(who.job.Job) + "/" + model.LeaseID(who.job.Lease)
}

// JobInScope extracts the job ID from a scope that OwnScope returned. It returns "" if the scope
// does not belong to a job.
func JobInScope(scope string) string {
	attempt, ofJob := strings.CutPrefix(scope, jobScopePrefix)
	if !ofJob {
		return ""
	}
	id, _, _ := strings.Cut(attempt, "/")
	return id
}
