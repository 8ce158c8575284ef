package auth

import (
	"crypto/subtle"
	"strings"

	"rcd/fsm"
	"rcd/model"
)

// OfJob verifies a job token, the credential with which a running job calls the API, and returns
// the token's identity. ref names one run of a job, and hash is the hash of the token's secret.
// OfJob returns false unless that run is in progress and the hash matches. The identity has the
// Scope and Name of the job's owner, so the caller of OfJob must restrict what the job is allowed
// to do.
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

// Job returns the job, and the particular run of that job, to which the caller's token was issued.
// It returns nil if the caller did not authenticate with a job token.
func Job(who Identity) *model.JobRef {
	if who.Role != model.RoleJob {
		return nil
	}
	return &who.job
}

const jobScopePrefix = "job="

// OwnScope returns the namespace for a caller's request IDs (idempotency keys) and streams. For a
// running job that calls the API, each run has its own namespace. The job therefore cannot see the
// result of a request by its owner or by an earlier run by reusing that request's ID.
func OwnScope(who Identity) string {
	if who.Role != model.RoleJob {
		return who.Scope
	}
	return jobScopePrefix + model.JobID(who.job.Job) + "/" + model.LeaseID(who.job.Lease)
}

// JobInScope extracts the job ID from a namespace that OwnScope returned, such as "j-12" from
// "job=j-12/...". It returns "" if the namespace does not belong to a job.
func JobInScope(scope string) string {
	attempt, ofJob := strings.CutPrefix(scope, jobScopePrefix)
	if !ofJob {
		return ""
	}
	id, _, _ := strings.Cut(attempt, "/")
	return id
}
