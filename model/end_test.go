package model

import "testing"

// Each way in which a job can end has its own code, state and words.
func TestEndsAreToldApart(t *testing.T) {
	code := func(n int32) *int32 { return &n }
	ann := JobSpec{Submitter: "ann", MaxRuntimeS: 7200, IdleTimeoutS: 90}
	for want, c := range map[string]struct {
		code  string
		state JobState
		job   Job
	}{
		"succeeded":                            {"exited", JobSucceeded, Job{ExitCode: code(0)}},
		"failed with exit code 137":            {"exited", JobFailed, Job{ExitCode: code(137)}},
		"ended by signal SIGKILL":              {"signaled", JobFailed, Job{End: EndSignaled, ExitCode: code(137), Signal: 9}},
		"out of memory":                        {"out_of_memory", JobFailed, Job{End: EndOutOfMemory, ExitCode: code(1)}},
		"ended at its time limit of 2h":        {"time_limit", JobKilled, Job{End: EndTimedOut, ExitCode: code(143), Signal: 15}},
		"ended without output for 1m30s":       {"idle", JobKilled, Job{End: EndIdle}},
		"killed by ann":                        {"killed", JobKilled, Job{End: EndKilled, KillRequested: true, KillBy: "killed by ann", EndReason: "cancelled"}},
		"killed by admin override":             {"killed", JobKilled, Job{End: EndKilled, KillRequested: true, KillBy: "killed by admin override"}},
		"killed: host drained":                 {"killed", JobKilled, Job{End: EndKilled, KillRequested: true, KillBy: HostDrained, KillCause: KillByAgent, EndReason: HostDrained}},
		"released":                             {"released", JobKilled, Job{End: EndReleased, KillRequested: true, KillBy: "released by ann", KillCause: KillRelease}},
		"released by admin override":           {"released", JobKilled, Job{End: EndReleased, KillRequested: true, KillBy: "released by admin override", KillCause: KillRelease}},
		"cancelled":                            {"cancelled", JobKilled, Job{End: EndCancelled, EndReason: "killed by ann"}},
		"cancelled (killed by admin override)": {"cancelled", JobKilled, Job{End: EndCancelled, EndReason: "killed by admin override"}},
		"cancelled (not started within 3s)":    {"queue_timeout", JobKilled, Job{End: EndQueueTimeout, EndReason: "not started within 3s"}},
		"cancelled (no-wait: device busy)":     {"no_device", JobKilled, Job{End: EndNoDevice, EndReason: "no-wait: device busy"}},
		"not started: no such file":            {"not_started", JobFailed, Job{End: EndStartFailed, ExitCode: code(-1), EndReason: "start: no such file"}},
		"hold j-1 ended":                       {"hold_ended", JobKilled, Job{End: EndWithHold, EndReason: "hold j-1 ended"}},
		"lost: its host rebooted":              {"host_lost", JobLost, Job{End: EndHostLost, EndReason: "its host rebooted"}},
		"no GPU use for 1h":                    {"gpu_idle", JobKilled, Job{End: EndGPUIdle, KillRequested: true, KillBy: "no GPU use for 1h", KillCause: KillGPUIdle}},
	} {
		c.job.JobSpec, c.job.State = ann, c.job.End.State(c.job.ExitCode)
		if got := c.job.EndText(); got != want || c.job.State != c.state || c.job.EndCode().String() != c.code {
			t.Errorf("%q, %s, %s; want %q, %s, %s", got, c.job.State, c.job.EndCode(), want, c.state, c.code)
		}
	}
}

// A program only sees that a call has failed, or hangs until it is killed.
func TestEachEndNamesWhatTheHostHasFound(t *testing.T) {
	const xid = "gpu0 reported XID 79 (the GPU has fallen off the bus)"
	killed := func(end EndKind, cause KillCause, by, reason string) Job {
		return Job{End: end, KillRequested: true, KillCause: cause, KillBy: by, EndReason: reason}
	}
	for want, job := range map[string]Job{
		"succeeded: " + xid: {ExitCode: new(int32(0)), EndReason: xid, Origin: OriginDevice},
		"failed with exit code 1: " + xid + "; origin: device": {ExitCode: new(int32(1)), EndReason: xid, Origin: OriginDevice},
		"failed with exit code 1; origin: host":                {ExitCode: new(int32(1)), Origin: OriginHost},
		"ended by signal SIGABRT: " + xid:                      {End: EndSignaled, Signal: 6, EndReason: xid, Origin: OriginJob},
		"killed: " + xid + "; origin: device":                  {End: EndKilled, EndReason: xid, Origin: OriginDevice},
		"out of memory: above its share; " + xid:               {End: EndOutOfMemory, EndReason: "above its share; " + xid},
		"ended at its time limit":                              {End: EndTimedOut, EndReason: "max_runtime exceeded (2h)"},
		"ended at its time limit: " + xid:                      {End: EndTimedOut, EndReason: "max_runtime exceeded (2h); " + xid},
		"ended without output: " + xid:                         {End: EndIdle, EndReason: "idle: no output for 5m; " + xid},
		"killed by ann: " + xid:                                killed(EndKilled, KillByUser, "killed by ann", "cancelled; "+xid),
		"killed by bob: " + xid:                                killed(EndKilled, KillByUser, "killed by bob", xid), // the host was first
		"released by bob: " + xid:                              killed(EndReleased, KillRelease, "released by bob", "released by bob; "+xid),
		"no GPU use for 1h; j-2 waited: " + xid:                killed(EndGPUIdle, KillGPUIdle, "no GPU use for 1h; j-2 waited", "no GPU use for 1h; j-2 waited; "+xid),
		"rank 1 has failed":                                    killed(EndWithRank, KillWithRank, "rank 1 has failed", "cancelled"),
	} {
		job.Submitter, job.State = "ann", job.End.State(job.ExitCode)
		if attempt := job.AsAttempt(); job.EndText() != want || attempt.EndText() != want {
			t.Errorf("%q, and as an attempt %q; want %q", job.EndText(), attempt.EndText(), want)
		}
	}
}

// Rows from before there was a code have only a state and a reason.
func TestEndsWithoutACodeFollowFromTheState(t *testing.T) {
	code := int32(-1)
	for want, job := range map[string]Job{
		"killed: cancelled":         {State: JobKilled, EndReason: "cancelled"},
		"lost: its host rebooted":   {State: JobLost, EndReason: "its host rebooted"},
		"not started: no such file": {State: JobFailed, ExitCode: &code, EndReason: "start: no such file"},
		"succeeded":                 {State: JobSucceeded},
		"":                          {State: JobRunning},
	} {
		if got := job.EndText(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestAnAttemptOfAJobThatContinuesAdvisesNoNewSubmit(t *testing.T) {
	for reason, want := range map[string]string{
		"rename the file, and submit the job again":           "lost: rename the file",
		"the host was restarted; submit the job again":        "lost: the host was restarted",
		"see shim.log for details, then submit the job again": "lost: see shim.log for details",
	} {
		if got := (&Attempt{End: EndSupervisorDied, EndReason: reason}).EndText(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestARestartOfTheHostIsShownWithoutACodeAndStoredWithIt(t *testing.T) {
	job := Job{State: JobLost, End: EndSupervisorDied, EndReason: "supervisor_died: the host was restarted"}
	if got, want := job.EndText(), "lost: the host was restarted"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := job.StoredEndText(), "lost: "+job.EndReason; got != want {
		t.Errorf("the lease table would store %q, want %q", got, want)
	}
}
