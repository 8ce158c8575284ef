package wire

import "slices"

// CodeLogsNotCopied (409) means that the remaining controllers are still copying job logs from the
// controller that is to be removed.
const CodeLogsNotCopied = "logs_not_copied"

// UncopiedLogs returns how many more job logs the controller id stores than any other reachable one,
// while another voter is still copying. It returns 0 once the others have copied what they can,
// because controllers with smaller disks never catch up.
func UncopiedLogs(peers []RaftPeer, id string) int {
	isCopying := func(p RaftPeer) bool { return p.ID != id && p.Voter && p.CopyingLogs }
	if !slices.ContainsFunc(peers, isCopying) {
		return 0
	}
	var leaving, remaining int
	for _, p := range peers {
		if p.ID == id {
			leaving = p.CompleteLogs
		} else {
			remaining = max(remaining, p.CompleteLogs)
		}
	}
	return max(0, leaving-remaining)
}
