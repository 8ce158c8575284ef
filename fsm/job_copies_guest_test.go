package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func copyOfJob(j *model.Job) model.JobSpec {
	s := copying("")
	s.Of = j.Number
	return s
}

func TestAHostWithoutGuestsConfinesTheCopiesOfOthers(t *testing.T) {
	ann := model.UserScope("ann")
	for _, c := range []struct {
		name, scope, member string
		noGuests, confined  bool
	}{
		{name: "a member", scope: ann, member: "ann", noGuests: true},
		{name: "a guest", scope: ann, member: "bob"},
		{name: "another user", scope: ann, member: "bob", noGuests: true, confined: true},
		{name: "a claimed name", scope: "admin:0123456789ab", member: "ann", noGuests: true, confined: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := began(t)
			l.bundleHost("box", model.ProtocolConfined)
			send := func(id string, s model.JobSpec) command.Result {
				return l.apply(encode(t, command.Request{Scope: c.scope, ID: id}, submit(s)))[0]
			}
			j := l.running(send("job", pinned("box:gpu0")).Jobs[0])
			l.ok(exited(j, "i1", 0))
			l.ok(&command.GroupSet{Name: "vision", SetMembers: true, Members: []string{c.member}, SetHosts: true, Hosts: []string{"box"}, SetGuests: true, NoGuests: c.noGuests})
			if got := send("of the job", copyOfJob(j)).Jobs[0].ConfinedBy; (got == "vision") != c.confined {
				t.Errorf("the copy of the job is confined by %q", got)
			}
			r := send("of the device", copying("box:gpu0"))
			refused := r.Code == command.HostOfGroup && strings.Contains(r.Message, "vision")
			if refused != c.confined || (!refused && r.Code != command.OK) {
				t.Errorf("the copy of the device: %q %s", r.Code, r.Message)
			}
		})
	}
}

func TestACopyThatCannotBeConfinedIsRejected(t *testing.T) {
	for want, c := range map[string]struct {
		protocol    uint32
		awaitsFiles bool
	}{
		"upgrade":     {protocol: model.ProtocolConfined - 1},
		"rc kill j-1": {protocol: model.ProtocolConfined, awaitsFiles: true},
	} {
		l := began(t)
		l.bundleHost("box", c.protocol)
		s := pinned("box:gpu0")
		s.Files = c.awaitsFiles
		j := l.queued(s)
		l.ok(&command.GroupSet{Name: "vision", SetHosts: true, Hosts: []string{"box"}, SetGuests: true, NoGuests: true})
		if r := l.refused(command.HostOfGroup, submit(copyOfJob(j))); !strings.Contains(r.Explanation().String(), want) {
			t.Errorf("message %q lacks %q", r.Explanation(), want)
		}
	}
}
