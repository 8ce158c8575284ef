package model

// StopFileEnv is the environment variable with the path of a file in which the host writes why it sends
// the grace signal: the name of EndPreempted, EndRequeued or EndTimedOut.
const StopFileEnv = "RC_STOP_FILE"

// Replaces reports whether a host acts on this kill of a job that has the earlier one, which is zero if
// there is none. The first kill counts, except that any other overrides a stop (KillCause.Returns).
func (k Kill) Replaces(earlier Kill) bool {
	return k.Reason != "" && (earlier.Reason == "" || earlier.Cause.Returns() && !k.Cause.Returns())
}
