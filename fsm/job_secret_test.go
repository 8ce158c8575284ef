package fsm

import (
	"bytes"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

const secretValue = "value-of-the-secret"

func withSecret(s model.JobSpec) model.JobSpec {
	s.Env, s.Secrets = map[string]string{"TOKEN": secretValue, "SEED": "1"}, []string{"TOKEN"}
	return s
}

// addSecretHost registers a host with one GPU and an agent of this protocol.
func (l *log) addSecretHost(host string, protocol uint32) *log {
	r := register(host, "i1", spec("g0", 0, "vram", "80G", "pool", "a"))
	r.Protocol = protocol
	l.ok(r)
	return l
}

func secretLog(tb testing.TB) *log {
	return began(tb).addSecretHost("a", model.ProtocolSecrets)
}

// wantSecret checks whether a snapshot contains the value.
func (l *log) wantSecret(want bool) {
	l.tb.Helper()
	if has := bytes.Contains(contents(l.tb, l.m), []byte(secretValue)); has != want {
		l.tb.Fatalf("the snapshot has the value: %t, want %t", has, want)
	}
}

func TestASecretStaysForARetryAndLeavesWithTheEnd(t *testing.T) {
	l := secretLog(t)
	s := withSecret(selecting("vram"))
	s.Retries = 1
	j := l.running(l.queued(s))
	l.ok(hostFails(j))
	l.wantSecret(true)
	l.ok(exited(l.wantJob(j.Number, model.JobAssigned), "i1", 0))
	l.wantSecret(false)
	if j = l.job(j.Number); j.Env["SEED"] != "1" || !j.IsSecret("TOKEN") {
		t.Errorf("the other variables or the name are gone: %+v", j.JobSpec)
	}
}

func TestAJobThatEndsInTheEntryOfItsSubmitLeavesNoSecret(t *testing.T) {
	l := secretLog(t)
	l.queued(selecting("vram"))
	s := withSecret(selecting("vram"))
	s.NoWait = true
	if r := l.one(submit(s)); r.Code != command.NotPlaced {
		t.Fatalf("%+v", r)
	}
	l.wantSecret(false)
}

func TestAKeptHoldHasTheSecretUntilItsEnd(t *testing.T) {
	l := secretLog(t)
	j := l.running(l.queued(withSecret(keeping())))
	hold := l.fail(j)
	if values := hold.SecretValues(); len(values) != 1 || values[0] != secretValue || l.job(j.Number).SecretValues() != nil {
		t.Fatalf("the hold has %+v, and the job %+v", hold.JobSpec, l.job(j.Number).JobSpec)
	}
	l.ok(endedAs(hold, model.EndKilled))
	l.wantSecret(false)
}

func TestTheSecretOfAnArrayLeavesWithItsLastMember(t *testing.T) {
	l := secretLog(t)
	b := seeds(3)
	b.Jobs[0] = withSecret(b.Jobs[0])
	l.ok(b)
	for n := uint64(1); n <= 3; n++ {
		l.wantSecret(true)
		l.ok(exited(l.wantJob(n, model.JobAssigned), "i1", 0))
	}
	l.wantSecret(false)
	if first := l.job(1); first.SecretValues() != nil || first.Env["SEED"] != "1" {
		t.Errorf("the first member has %v", first.Env)
	}
}

func TestAJobWithASecretWaitsForAHostThatMasks(t *testing.T) {
	l := began(t).addSecretHost("old", model.ProtocolSecrets-1)
	if r := l.refused(command.NoMatchingDevice, submit(withSecret(pinned("old:g0")))); !strings.Contains(r.Message, "mask secrets") {
		t.Errorf("a job for its device: %s", r.Message)
	}
	s := withSecret(selecting("vram"))
	s.Bundle = &model.Bundle{ID: strings.Repeat("5", 64)}
	j := l.wantJob(l.queued(s).Number, model.JobQueued)
	if r := l.m.View().WaitingAt(j.Number, 0); len(r) != 1 || r[0].Code != WaitHostOutdated || !strings.Contains(r[0].Message, "mask secrets") {
		t.Errorf("reasons %+v", r)
	}
	l.addSecretHost("new", model.ProtocolSecrets)
	if j = l.wantJob(j.Number, model.JobAssigned); j.Host != "new" {
		t.Errorf("the job is on %s", j.Host)
	}
}

func TestARestoreBringsBackNoSecretOfAnArrayThatHasEnded(t *testing.T) {
	l := secretLog(t)
	b := seeds(2)
	b.Jobs[0] = withSecret(b.Jobs[0])
	l.ok(b)
	l.ok(exited(l.job(1), "i1", 0))
	backup := contents(t, l.m)
	l.ok(exited(l.job(2), "i1", 0))
	l.advanceMS(model.DefaultSettings().FinishedAgeMS + 1)
	l.ok(&command.JobPrune{Limit: 10})
	if r := l.restore(backup, command.BackupRestore{}); r.Code != command.OK || l.job(1) == nil {
		t.Fatalf("the first member has not returned: %+v", r)
	}
	l.wantSecret(false)
}

func TestARestoreWithoutTheQueueLeavesNoSecretOfItsArrays(t *testing.T) {
	l := secretLog(t)
	l.queued(selecting("vram"))
	b := seeds(2)
	b.Jobs[0] = withSecret(b.Jobs[0])
	l.ok(b)
	l.ok(&command.JobKill{Job: 2, Admin: true})
	backup := contents(t, l.m)
	l.elsewhere(backup, true).wantSecret(true)
	l.elsewhere(backup, false).wantSecret(false)
}
