package auth

import (
	"crypto/subtle"
	"strings"

	"rcd/fsm"
	"rcd/model"
)

// OfJob returns the identity of the token of an attempt, or false unless that attempt runs and has a secret
// with this hash. Scope and Name are those of the owner, so the caller must limit what it can do.
func OfJob(view *fsm.View, ref model.JobRef, hash []byte) (Identity, fsm.JobCaller, bool) {
	c, runs := view.JobCaller(ref)
	if !runs || subtle.ConstantTimeCompare(c.Self.CredentialHash, hash) != 1 {
		return Identity{}, fsm.JobCaller{}, false
	}
	return Identity{Role: model.RoleJob, Scope: c.For.Identity, Name: c.For.Submitter, hash: string(hash), job: ref}, c, true
}

// ClaimsJob returns the identity of a caller with the token of an attempt that OfJob has not checked yet. It
// owns nothing.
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

// OwnScope returns the scope of the request IDs and streams of a caller. Each attempt of a job has its own, so
// a request ID of the owner or of an earlier attempt never returns their result to it.
func OwnScope(who Identity) string {
	if who.Role != model.RoleJob {
		return who.Scope
	}
	return jobScopePrefix + model.JobID(who.job.Job) + "/" + model.LeaseID(who.job.Lease)
}

// JobInScope returns the ID of the job in a result of OwnScope, or "".
func JobInScope(scope string) string {
	attempt, ofJob := strings.CutPrefix(scope, jobScopePrefix)
	if !ofJob {
		return ""
	}
	id, _, _ := strings.Cut(attempt, "/")
	return id
}
