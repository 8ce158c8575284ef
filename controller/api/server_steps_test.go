package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// codesWithSteps are the codes after which a user always has a command to run.
var codesWithSteps = []command.Code{
	wire.CodeNotFound, wire.CodeUnauthorized, wire.CodeForbidden, wire.CodeNoDevice, wire.CodeOverloaded, wire.CodeDiskFull,
	wire.CodeNotReady, wire.CodeNotInCluster, wire.CodeNoLeader, wire.CodeHalted, wire.CodeOutcomeUnknown,
	command.UnknownDevice, command.DeviceNotFound, command.RuntimeAboveLimit, command.BadSelector, command.NoMatchingDevice,
	command.DeviceBusy, command.QueueFull, command.HoldEnded, command.HoldWaiting, command.HoldFull, command.HostSilent,
	command.UnknownSetting, command.AboveMax, command.HostOfGroup, command.FeatureRefused, command.BundleUnsupported,
	command.NotJobOwner,
}

var (
	stepLabel   = regexp.MustCompile(`^[A-Z].*[^.]$`)
	placeholder = regexp.MustCompile(`^[A-Z]{2,}$`)
)

// faultsOfSteps checks the steps of a response. The harness calls it for the responses of all tests.
func faultsOfSteps(status int, body []byte) (faults []string) {
	var e wire.Error
	if status < http.StatusBadRequest || json.Unmarshal(body, &e) != nil {
		return nil
	}
	fault := func(what string) { faults = append(faults, fmt.Sprintf("%s in %s", what, body)) }
	if len(e.Steps) == 0 && slices.Contains(codesWithSteps, command.Code(e.Code)) {
		fault("no steps")
	}
	if len(e.Steps) > 2 {
		fault("more than two steps")
	}
	m := suggest.Detach(e.Message, e.Steps)
	if m.String() != e.Message {
		fault("a message that does not end with its steps")
	}
	if strings.Contains(strings.ToLower(m.Text), "see: rc ") {
		fault("a command that is not a step")
	}
	for _, step := range e.Steps {
		if !stepLabel.MatchString(step.Label) || len(step.Args) < 2 || step.Args[0] != "rc" || slices.ContainsFunc(step.Args, placeholder.MatchString) {
			fault("a step that is not a label and a complete rc command")
		}
	}
	return faults
}

func TestARejectionSuggestsACommandForItsObject(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		const ann = `{"submitter":"ann@box"}`
		c.allowBundles()
		follower := c.nodes["c2"]
		follower.submit(submitTrue)
		c.start(1)
		c.finish(1, model.EndExited, 1, "")
		for _, r := range []struct{ method, path, token, body, want string }{
			{"POST", "/v1/jobs/j-1/requeue", clientToken, ann, "rc again j-1"},
			{"POST", "/v1/jobs/j-1/requeue", clientToken, `{"submitter":"bob"}`, "rc whoami"},
			{"GET", "/v1/jobs/j-9", clientToken, "", "rc jobs"},
			{"GET", "/v1/jobs/1", clientToken, "", "rc describe j-1"},
			{"GET", "/v1/arrays/a-9", clientToken, "", "rc jobs"},
			{"GET", "/v1/services/chat", clientToken, "", "rc service list"},
			{"DELETE", "/v1/devices/nowhere:gpu0", adminToken, "", "rc devices"},
			{"DELETE", "/v1/hosts/nowhere", adminToken, "", "rc hosts"},
			{"DELETE", "/v1/hosts/nowhere", clientToken, "", "rc whoami"},
			{"GET", "/v1/jobs", "wrong", "", "rc login --help"},
		} {
			_, raw := follower.do(r.method, r.path, r.token, r.body)
			if got := decode[wire.Error](t, raw).Steps; len(got) == 0 || got[0].Command() != r.want {
				t.Errorf("%s %s: got %s, want the step %s", r.method, r.path, raw, r.want)
			}
		}
	})
}
