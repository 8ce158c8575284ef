package controller

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestDownloadsLeaveHalfOfTheReserveForDeletions(t *testing.T) {
	for name, c := range map[string]struct {
		of                uint64
		halfUsed, refused bool
	}{
		"a download":                       {of: 7},
		"a download after half of it":      {of: 7, halfUsed: true, refused: true},
		"a volume command after that, too": {halfUsed: true},
	} {
		body := &command.JobEnqueue{Jobs: []model.JobSpec{{Kind: model.KindCopy, Of: c.of}}}
		if message := new(Controller).fullDiskRefusal(body, c.halfUsed); message.IsZero() == c.refused {
			t.Errorf("%s: the refusal is %q, want one: %v", name, message, c.refused)
		}
	}
	if new(Controller).fullDiskRefusal(&command.ResultsRead{}, true).IsZero() {
		t.Error("the audit entries of pages can use up the reserve")
	}
}
