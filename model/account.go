package model

// AccountLabel is the label with the AccountKind of a device or a slot. Its agent detects it.
const AccountLabel = "rcd_account"

// AccountKind is how a host chooses the Unix account for the jobs of a device.
type AccountKind string

// The values of AccountLabel.
const (
	AccountPerUser   AccountKind = "per-user"  // the agent creates an account for each identity
	AccountSubmitter AccountKind = "submitter" // the account with the name of the submitter
	AccountShared    AccountKind = "shared"    // one account for all jobs
)

// Account returns how the jobs of the device get their account, or "" if its agent does not report that.
func (d *Device) Account() AccountKind {
	kind, _ := find(d.Detected, AccountLabel)
	return AccountKind(kind)
}

// Shared reports whether jobs of other users can run in the account of a job. verified: the name of its
// submitter is that of the token, see Job.Account. The users of one token of RC_TOKENS have one identity.
func (k AccountKind) Shared(verified bool) bool {
	return k == AccountShared || (k == AccountPerUser && !verified)
}
