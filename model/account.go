package model

// AccountLabel is the device label that says how the host chooses the Unix account in which a job
// runs. The agent sets it to an AccountKind on each device and CPU slot.
const AccountLabel = "rcd_account"

// AccountKind is how a host chooses the Unix account for the jobs of a device.
type AccountKind string

// The values of AccountLabel.
const (
	AccountPerUser   AccountKind = "per-user"  // the agent creates an account for each identity
	AccountSubmitter AccountKind = "submitter" // the account named after the submitter
	AccountShared    AccountKind = "shared"    // one account for all jobs
)

// Account returns how the host chooses accounts for the device's jobs, or "" if its agent does not
// report that.
func (d *Device) Account() AccountKind {
	kind, _ := find(d.Detected, AccountLabel)
	return AccountKind(kind)
}

// Shared reports whether other users' jobs can run in the same Unix account as a job. verified is
// true if the job's token proves the submitter's name (see Job.Account). All users of a static
// token (RC_TOKENS) have the same identity, and so share an account.
func (k AccountKind) Shared(verified bool) bool {
	return k == AccountShared || (k == AccountPerUser && !verified)
}
