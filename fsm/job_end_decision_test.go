package fsm

import (
	"testing"

	"rcd/model"
)

func TestTheEndOfAnAttemptFollowsTheTable(t *testing.T) {
	zero, one := int32(0), int32(1)
	running := func(s model.JobSpec) attempt {
		return attempt{Job: &model.Job{JobSpec: s, State: model.JobRunning}, level: featureLevel}
	}
	killed := func(cause model.KillCause) attempt {
		a := running(model.JobSpec{Retries: 1})
		a.KillRequested, a.KillCause = true, cause
		return a
	}
	with := func(a attempt, change func(*attempt)) attempt {
		change(&a)
		return a
	}
	retrying := func() attempt { return running(model.JobSpec{Retries: 1}) }
	requeuing := func() attempt { return running(model.JobSpec{Requeue: true}) }
	success := ending{end: model.EndExited, code: &zero, reported: true}
	saved := ending{end: model.EndExited, code: &zero, reported: true, warned: true}
	failure := ending{end: model.EndExited, code: &one, origin: model.OriginJob, reported: true}
	badDevice := ending{end: model.EndExited, code: &one, origin: model.OriginDevice, reported: true}

	type result struct {
		end        model.EndKind
		fate       fate
		goesBehind bool
		reason     string
	}
	for name, c := range map[string]struct {
		attempt
		ending
		want result
	}{
		"success":           {retrying(), success, result{end: model.EndExited}},
		"its own failure":   {retrying(), failure, result{end: model.EndExited}},
		"a bad device":      {retrying(), badDevice, result{end: model.EndExited, fate: fateRetried}},
		"without retries":   {running(model.JobSpec{}), badDevice, result{end: model.EndExited}},
		"the last retry":    {with(retrying(), func(a *attempt) { a.Attempt = 1 }), badDevice, result{end: model.EndExited, reason: "no retries are left"}},
		"a lost host":       {retrying(), hostGone(""), result{end: model.EndHostLost, fate: fateRetried}},
		"with copied files": {with(retrying(), func(a *attempt) { a.FilesHost = "a" }), hostGone(""), result{end: model.EndHostLost}},
		"a silent rank":     {with(retrying(), func(a *attempt) { a.rankUnreachable = true }), failure, result{end: model.EndExited, fate: fateRetried}},
		"after input":       {retrying(), ending{end: model.EndHostLost, inputRead: true}, result{end: model.EndHostLost, reason: "not retried, because the job has read input"}},
		"in the queue":      {with(retrying(), func(a *attempt) { a.State = model.JobQueued }), hostGone(""), result{end: model.EndHostLost}},

		"killed by its user":  {killed(model.KillByUser), ending{end: model.EndPreempted, reported: true}, result{end: model.EndKilled}},
		"requeued":            {killed(model.KillRequeue), success, result{end: model.EndRequeued, fate: fateRequeued, goesBehind: true}},
		"by an administrator": {killed(model.KillRequeueInPlace), success, result{end: model.EndRequeued, fate: fateRequeued}},
		"preempted":           {killed(model.KillPreempted), saved, result{end: model.EndPreempted, fate: fatePreempted}},
		"before the signal":   {killed(model.KillPreempted), success, result{end: model.EndExited}},

		"requeued by a lost table":  {killed(model.KillByUser), returnedWhileLost, result{end: model.EndRequeued, fate: fateRequeued, reason: returnedWhileLost.reason}},
		"preempted by a lost table": {running(model.JobSpec{Preemptible: true}), returnedWhileLost, result{end: model.EndPreempted, fate: fatePreempted, reason: returnedWhileLost.reason}},

		"at its limit":     {requeuing(), saved, result{end: model.EndTimedOut, fate: fateRequeued, goesBehind: true}},
		"the last requeue": {with(requeuing(), func(a *attempt) { a.Requeues = model.MaxRequeues }), saved, result{end: model.EndTimedOut, reason: "not requeued, because the limit is 100 times"}},
		"a finished rank":  {with(requeuing(), func(a *attempt) { a.endedElsewhere = true }), ending{end: model.EndTimedOut}, result{end: model.EndTimedOut, reason: "not requeued, because it has already ended on another host; to continue: rc again j-0"}},
	} {
		d := decideEnd(c.attempt, c.ending)
		if got := (result{d.end, d.fate, d.goesBehind, d.reason}); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
		if d.returns() && d.webhook != model.WebhookNone {
			t.Errorf("%s: a job that returns sends the webhook %v", name, d.webhook)
		}
	}
}
