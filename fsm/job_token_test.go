package fsm

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// tokenHosts returns a cluster of two hosts with two GPUs each.
func tokenHosts(t *testing.T) *log {
	l := began(t)
	for _, host := range []string{"a", "b"} {
		r := register(host, "i1", spec("g0", 0, "vram", "80G"), spec("g1", 0, "vram", "80G"))
		r.Protocol = model.ProtocolRequeue
		l.ok(r)
	}
	return l
}

// withToken reports the start of a job that has a token.
func (l *log) withToken(j *model.Job) *model.Job {
	l.tb.Helper()
	b := started(l.job(j.Number), "i1")
	b.TokenHash = strings.Repeat("ab", 32)
	l.ok(b)
	return l.job(j.Number)
}

// commandOf returns the submit with which a job starts a command in another one.
func commandOf(from, in *model.Job, change ...func(*model.JobSpec)) *command.JobEnqueue {
	s := model.JobSpec{Of: in.Number, Command: []string{"true"}, Submitter: "claimed"}
	for _, f := range change {
		f(&s)
	}
	return &command.JobEnqueue{Jobs: []model.JobSpec{s}, FromJob: new(ref(from))}
}

func TestAJobStartsCommandsOnAllItsHostsAndInNoOtherJob(t *testing.T) {
	l := tokenHosts(t)
	first := l.withToken(l.queued(gpus(1, 2, 0)))
	second := l.withToken(l.job(first.Number + 1))
	members := l.ok(submit(gpus(1, 0, 0), gpus(1, 0, 0))).Jobs
	member := l.withToken(members[0])

	far := l.withToken(l.ok(commandOf(first, second)).Jobs[0])
	if far.Lease != second.Lease || far.Submitter != first.Submitter || far.Identity != first.Identity {
		t.Errorf("%+v", far)
	}
	near := l.ok(commandOf(far, first)).Jobs[0] // a command acts for its job
	beside := l.ok(commandOf(far, far)).Jobs[0]
	if near.Hold != first.Number || beside.Hold != second.Number {
		t.Errorf("the commands run in %d and %d", near.Hold, beside.Hold)
	}
	if c, _ := l.m.View().JobCaller(ref(second)); !c.Is(first) || !c.Started(near) || c.Is(member) {
		t.Errorf("rank 1 has other rights than rank 0: %+v", c)
	}
	l.refused(command.NotJobOwner, commandOf(first, member))
	l.refused(command.NotJobOwner, commandOf(member, members[1]))
}

func TestACommandOfAJobGetsNoOtherContainer(t *testing.T) {
	l := tokenHosts(t)
	s := gpus(1, 0, 0)
	s.Pinned, s.Selector, s.Image, s.Mounts, s.Cwd, s.ClientCwd = "a:g0", "", "ubuntu", []string{"/data:ro"}, "/work", "/typed"
	j := l.withToken(l.queued(s))
	for _, change := range []func(*model.JobSpec){
		func(s *model.JobSpec) { s.Image = "alpine" },
		func(s *model.JobSpec) { s.Image, s.Mounts = "ubuntu", []string{"/data"} },
		func(s *model.JobSpec) { s.Cwd = "/data" },
		func(s *model.JobSpec) { s.Pull = "always" },
		func(s *model.JobSpec) { s.Command = model.SSHCommand },
		func(s *model.JobSpec) { s.Kind, s.Command, s.Stdio = model.KindCopy, nil, model.StdioPipe },
		func(s *model.JobSpec) { s.Of, s.Pinned = 0, "a:g1" },
	} {
		l.refused(command.NotJobOwner, commandOf(j, j, change))
	}
	got := l.ok(commandOf(j, j, func(s *model.JobSpec) { s.Image, s.Cwd, s.ClientCwd = "ubuntu", "/work", "/etc" })).Jobs[0]
	if got.Image != j.Image || !slices.Equal(got.Mounts, j.Mounts) || got.Cwd != "" || got.ClientCwd != j.ClientCwd {
		t.Errorf("%+v", got.JobSpec)
	}

	// The owner has confined this one more than the job around it.
	own := model.JobSpec{Of: j.Number, Command: []string{"sh"}, Submitter: j.Submitter, Image: "alpine"}
	confined := l.withToken(l.queued(own))
	if got := l.ok(commandOf(confined, j)).Jobs[0]; got.Image != "alpine" || len(got.Mounts) > 0 {
		t.Errorf("%+v", got.JobSpec)
	}
}

func TestAJobInsideAHoldHasNoMoreThanItsOwnPart(t *testing.T) {
	l := tokenHosts(t)
	h := l.running(l.queued(holdOf("a:g0,a:g1", 600)))
	s := inside(h)
	s.Pinned, s.Cwd = "a:g1", "/work"
	j, sibling := l.withToken(l.queued(s)), l.withToken(l.queued(inside(h)))
	l.refused(command.NotJobOwner, commandOf(j, sibling))
	l.refused(command.NotJobOwner, commandOf(j, h, func(s *model.JobSpec) { s.Pinned = "a:g0" }))
	got := l.withToken(l.ok(commandOf(j, j)).Jobs[0])
	if got.Device() != "a:g1" || got.Hold != h.Number || got.Cwd != "/work" {
		t.Errorf("%+v", got)
	}
	if c, _ := l.m.View().JobCaller(ref(got)); c.For.Number != j.Number || c.Is(h) {
		t.Errorf("the command acts for %s", c.For.ID())
	}
	l.ok(exited(j, "i1", 0))
	if !l.job(got.Number).KillRequested || l.job(sibling.Number).KillRequested {
		t.Error("the end of a job must end its commands, and no other job")
	}
	l.refused(command.HoldEnded, commandOf(got, got))
}

func TestALateRequestOfAJobMissesItsNextAttempt(t *testing.T) {
	l := tokenHosts(t)
	first := l.withToken(l.queued(gpus(1, 0, 0)))
	requeue := requeueOf(first)
	requeue.FromJob = new(ref(first))
	l.ok(requeue)
	l.ok(endedAs(first, model.EndKilled))
	l.withToken(first)
	l.refused(command.NotRequeueable, requeue)
	l.refused(command.HoldEnded, commandOf(first, first))
}
