package describe

import (
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestDeviceShowsBothSheets(t *testing.T) {
	var out strings.Builder
	err := PrintDevice(&out, &wire.Describe{Sheet: "own rule", HostSheet: "rule of the host"}, time.Time{}, false)
	if err != nil || !strings.Contains(out.String(), "host-wide note\n  rule of the host\n") || !strings.Contains(out.String(), "device note\n  own rule\n") {
		t.Errorf("%s, error %v", &out, err)
	}
}

func TestHoldShowsHowManyJobsAreLeftOut(t *testing.T) {
	var out strings.Builder
	d := &JobDescription{JobView: wire.JobView{Job: wire.Job{ID: "j-1"}}, Inside: []wire.Job{{ID: "j-9"}}, MoreInside: 7}
	if err := PrintJob(&out, d, time.Time{}, false); err != nil || !strings.Contains(out.String(), "and 7 more: rc jobs --all --hold j-1\n") {
		t.Errorf("%s, error %v", &out, err)
	}
}
