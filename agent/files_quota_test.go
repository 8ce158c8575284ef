//go:build linux

package agent

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"rcd/model"
)

// The errors are injected, because few kernels that run tests support quotas.
func TestAnExceededQuotaIsNamedAndQuarantinesNoDevice(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	j := &job{devices: []string{"gpu0"}, directory: "/files/j-1"}
	cause := &fs.PathError{Op: "chown", Path: "secret.txt", Err: syscall.EDQUOT}
	unpacking, ok := a.unpackFailed(t.Context(), j, cause).(*startError)
	if !ok {
		t.Fatal("unpacking did not fail with an outcome")
	}
	if reason := unpacking.outcome.Reason; strings.Contains(reason, "no room on the disk") || strings.Contains(reason, "secret.txt") {
		t.Errorf("the reason blames the disk or shows a file name: %s", reason)
	}
	for step, outcome := range map[string]model.Outcome{"files": unpacking.outcome, "environments": startFailed(cause, model.OriginHost)} {
		var failures startFailures
		for range maxStartFailures {
			failures.add(j, &outcome, false)
		}
		if len(outcome.Faults) > 0 || outcome.Refusal != model.RefusalNoRoom || !strings.Contains(outcome.Reason, "raise its quota") {
			t.Errorf("%s: %+v", step, outcome)
		}
	}
}
