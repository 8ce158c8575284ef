package fetch

import (
	"testing"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/job"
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

func TestNoReceiptWhileAMirroredProjectIsBehind(t *testing.T) {
	mirrored := job.Place{Dir: "project", Mirror: true}
	for _, c := range []struct {
		name   string
		origin job.Place
		paths  []string
		want   bool
	}{
		{"everything", mirrored, nil, false},
		{"a path with the deletion", mirrored, []string{"out"}, false},
		{"a path without the deletion", mirrored, []string{"out/new"}, true},
		{"another machine", job.Place{Mirror: true}, nil, true},
		{"no project", job.Place{}, nil, false},
	} {
		fetcher := &Fetcher{Options: Options{Paths: c.paths}, id: "j-1", origin: c.origin}
		run := &transfer{Fetcher: fetcher, scope: c.paths, deleted: []string{"out/old"}}
		if got := run.leavesProjectBehind(); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
