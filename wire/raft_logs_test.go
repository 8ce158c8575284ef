package wire

import "testing"

func TestLogsCountAsUncopiedOnlyWhileWaitingCanSaveThem(t *testing.T) {
	copying := RaftPeer{Voter: true, CompleteLogs: 30, CopyingLogs: true}
	for name, test := range map[string]struct {
		others []RaftPeer
		want   int
	}{
		"all are copying":        {[]RaftPeer{copying, {Voter: true, CompleteLogs: 40, CopyingLogs: true}}, 60},
		"one has caught up":      {[]RaftPeer{copying, {Voter: true, CompleteLogs: 101}}, 0},
		"their disks are small":  {[]RaftPeer{{Voter: true, CompleteLogs: 30}}, 0},
		"one waits for its vote": {[]RaftPeer{{Voter: true, CompleteLogs: 30}, {CopyingLogs: true}}, 0},
	} {
		peers := append(test.others, RaftPeer{ID: "old", Voter: true, CompleteLogs: 100, CopyingLogs: true})
		if got := UncopiedLogs(peers, "old"); got != test.want {
			t.Errorf("%s: %d, want %d", name, got, test.want)
		}
	}
}
