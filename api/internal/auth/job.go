package auth

import (
	"crypto/subtle"
	"strings"

	"rcd/fsm"
	"rcd/model"
)

// OfJob verifies a job token, the credential with which a running job calls the API, and returns
// its identity. It returns false unless the run of the job that ref names is in progress and its
// secret has the given hash. The identity has the Scope and Name of the job's owner, so the caller
// must restrict what it is allowed to do.
func OfJob(view *fsm.View, ref model.JobRef, hash []byte) (Identity, fsm.JobCaller, bool) {
	c, runs := view.JobCaller(ref)
	if !runs || subtle.ConstantTimeCompare(c.Self.CredentialHash, hash) != 1 {
		return Identity{}, fsm.JobCaller{}, false
	}
	return Identity{Role: model.RoleJob, Scope: c.For.Identity, Name: c.For.Submitter, hash: string(hash), job: ref}, c, true
}

// ClaimsJob returns a provisional identity for a job token that OfJob has not yet verified. The
// identity has no Scope or Name, so it owns no jobs or other resources.
func ClaimsJob(ref model.JobRef, hash []byte, address string) Identity {
	return Identity{Role: model.RoleJob, Address: address, hash: string(hash), job: ref}
}

// Job returns the job and the run of it that the caller's token was issued to, or nil if the caller
// is not a job.
func Job(who Identity) *model.JobRef {
	if who.Role != model.RoleJob {
		return nil
	}
	return &who.job
}

const jobScopePrefix = "job="

// OwnScope returns the namespace for a caller's request IDs (idempotency keys) and streams. If the
// caller is a job, each run of it has its own namespace, so reusing a request ID of the job's owner
// or of an earlier run never reveals the result of that request.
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
