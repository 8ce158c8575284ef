package web

import (
	"os"
	"regexp"
	"testing"

	"rcd/client"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

func TestOnlyAnAdministratorMayRunWhatTheManualReservesForOne(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/rc.md")
	if err != nil {
		t.Fatal(err)
	}
	reserved := regexp.MustCompile("(?m)^\\| \\[`(rc [a-z ]+)`.*\\(admin\\)\\. \\|$").FindAllStringSubmatch(string(manual), -1)
	if len(reserved) == 0 {
		t.Fatal("the manual has no table of commands")
	}
	for _, row := range reserved {
		for _, role := range []string{"admin", "client", "viewer"} {
			if got := (&visit{me: wire.Whoami{Role: role}}).mayRun(row[1] + " name value"); got != (role == "admin") {
				t.Errorf("the %s role may run %s: %t", role, row[1], got)
			}
		}
	}
}

func TestPagesOfferOnlyWhatThePersonCanDo(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/jobs/j-3"] = wire.JobView{Job: wire.Job{ID: "j-3", Kind: "hold", State: "running", Submitter: "ann", HeldAfter: "j-1"}}
	bodies["/v1/status"] = wire.Status{Problems: []wire.Problem{{
		Code: wire.ProblemHostSilent, Command: "rc hosts", Alternatives: []wire.Alternative{{When: "If it is gone", Command: "rc retire --host box0"}},
	}}}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	b.reads(map[string][]string{"/": {"rc hosts", "rc retire"}, "/jobs/j-3": {"rc exec", "rc again"}, "/jobs/j-1": {"Stop j-1", "!not its owner"}})
	for role, reason := range map[string]string{"client": "Only ann or an administrator can stop it", "viewer": "the viewer role cannot stop it"} {
		bodies["/v1/whoami"] = wire.Whoami{Role: role, Name: "bob"}
		b.reads(map[string][]string{
			"/":         {"rc hosts", "!rc retire", "An administrator"},
			"/jobs/j-1": {reason, "!Stop j-1", "not its owner"},
			"/jobs/j-3": {reason, "!rc exec", "!rc again"},
		})
	}
}

func TestPagesSayThatJobsShareAnAccount(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/whoami"] = wire.Whoami{Role: "client", Name: "bob"}
	view := bodies["/v1/jobs/j-1"].(wire.JobView)
	view.Job.Work = &wire.Work{Hosts: []string{"box0"}}
	bodies["/v1/jobs/j-1"] = view
	b := open(t, &fakeAPI{bodies: bodies}, false)
	private := []string{"!Account"}
	b.reads(map[string][]string{"/jobs/j-1": {"Only the owner can read", "!Account"}, "/hosts/box0": private, "/devices/box0:gpu0": private})

	view.SharedAccount = true
	bodies["/v1/jobs/j-1"] = view
	device := &bodies["/v1/devices"].([]wire.DeviceView)[0]
	device.Device.Labels = []wire.Label{{Key: model.AccountLabel, Value: string(model.AccountShared)}}
	described := wire.Describe{DeviceView: *device}
	described.Account = string(model.AccountShared)
	bodies["/v1/devices/box0:gpu0/describe"] = described
	shared := []string{wire.SharedAccountNote}
	b.reads(map[string][]string{"/jobs/j-1": {"!Only the owner can read", view.AccountText()}, "/hosts/box0": shared, "/devices/box0:gpu0": shared})
}

func TestARefusalInATextKeepsTheStepsThatTheRoleCanTake(t *testing.T) {
	m := suggest.Text("no host").With(suggest.RC("List them", "hosts"), suggest.RC("Resume it", "undrain", "box"))
	for role, want := range map[string]string{"admin": m.String(), "viewer": "no host. List them: rc hosts"} {
		v := &visit{me: wire.Whoami{Role: role}}
		if got := v.messageWithSteps(&client.APIError{Message: m.String(), Steps: m.Steps}); got != want {
			t.Errorf("the %s role reads %q, want %q", role, got, want)
		}
	}
}
