package fetch

import (
	"testing"

	"rcd/cmd/rc/internal/failure"
	"rcd/wire"
)

func TestNoReceiptCoversAFileThatHasNotArrived(t *testing.T) {
	unlisted := &failure.State{Exit: failure.ExitFailed, Code: "incomplete"}
	for name, c := range map[string]struct {
		fetched failure.Fetched
		err     error
		want    bool
	}{
		"saved alongside":    {fetched: failure.Fetched{Beside: []failure.Beside{{}}}, want: true},
		"an unlisted member": {err: unlisted, want: true},
		"postponed":          {fetched: failure.Fetched{Postponed: 1}},
		"missing":            {fetched: failure.Fetched{Missing: 1}, err: unlisted},
		"refused":            {fetched: failure.Fetched{Refused: 1}},
		"a full disk":        {err: ErrFull},
	} {
		run := &transfer{report: &Report{Fetched: c.fetched}, members: &wire.ArrayMembers{}, incomplete: c.err != nil}
		if got := run.hasAllListedFiles(c.err); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
