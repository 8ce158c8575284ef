package wire

// AccountText returns the warning about the job's Unix account, or "".
func (v *JobView) AccountText() string {
	if !v.SharedAccount {
		return ""
	}
	return "shared: other users can read its variables and files"
}

// SharedAccountNote is the warning about a host or device with model.AccountShared.
const SharedAccountNote = "its jobs share one account, and can read each other's variables and files"
