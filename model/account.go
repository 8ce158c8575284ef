package model

// AccountLabel is the device label that says how the host chooses the Unix account in which a job
// runs. The agent sets it to an AccountKind on each device and CPU slot.
const AccountLabel = "rcd_account"

// AccountKind is a host's policy for choosing the Unix account in which a job runs.
type AccountKind string

// The values of AccountLabel.
const (
	AccountPerUser   AccountKind = "per-user"  // the agent creates an account for each user (Job.Identity)
	AccountSubmitter AccountKind = "submitter" // the account named after the submitter
	AccountShared    AccountKind = "shared"    // one account for all jobs
)

// Account returns how the host chooses accounts for the device's jobs, or "" if its agent does not
// report that.
func (d *Device) Account() AccountKind {
	kind, _ := find(d.Detected, AccountLabel)
	return AccountKind(kind)
}

// Shared reports whether, under this policy, a job may share its Unix account with other users'
// jobs. verified is true if the job was submitted with a personal token, which proves the
// submitter's name (see Job.Account). Otherwise the token is one from RC_TOKENS, and everyone who
// uses it gets the same account.
func (k AccountKind) Shared(verified bool) bool {
	return k == AccountShared || (k == AccountPerUser && !verified)
}
