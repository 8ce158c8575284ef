package fsm

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestOneUserCannotUseUpALimit(t *testing.T) {
	waiting := func(int) model.JobSpec { return pinned("box:gpu0") }
	large := func(int) model.JobSpec {
		s := pinned("box:gpu0")
		s.Env = map[string]string{"A": strings.Repeat("a", 60_000)}
		return s
	}
	for _, c := range []struct {
		setting  string
		limit    int64
		job      func(n int) model.JobSpec
		code     command.Code
		ann, bob int // accepted jobs
		names    string
	}{
		{"max_queued", 20, waiting, command.QueueFull, 20, 3, "ann has 20 jobs, bob has 3 jobs;"},
		{"max_queued_bytes", 1 << 20, large, command.QueueFull, 17, 2, " bytes, bob has "},
		{"max_selectors", 20, func(n int) model.JobSpec { return selecting(fmt.Sprint("!a", n)) }, command.TooManySelectors, 20, 3, "ann has 20 selectors, bob has 3"},
		{"max_requests", 20, waiting, command.QueueFull, 20, 3, "ann has 20 submits, bob has 3"},
		{"", 0, func(int) model.JobSpec { return copying("box:gpu0") }, command.CopiesFull, maxCopies, 4, "ann has 32 transfers, bob has 4"},
	} {
		t.Run(string(c.code)+" "+c.setting, func(t *testing.T) {
			l := atNewest(t)
			l.ok(submit(pinned("box:gpu0"), pinned("box:gpu1")))
			if c.setting != "" {
				l.ok(configured(c.setting, c.limit))
			}
			n := 0
			fill := func(user string, want int) command.Result {
				for accepted := 0; ; accepted++ {
					n++
					// Both have the same scope, as with a token from RC_TOKENS.
					r := l.apply(encode(t, keyed(strconv.Itoa(n), "", true), submit(ofUser(user, c.job(n)))))[0]
					if r.Code == c.code && accepted == want {
						return r
					}
					if r.Code != command.OK || accepted == want {
						t.Fatalf("job %d of %s: %q %s", accepted+1, user, r.Code, r.Message)
					}
				}
			}
			fill("ann", c.ann)
			fill("bob", c.bob)
			if r := fill("ann", 0); !strings.Contains(r.Message, c.names) {
				t.Errorf("%q does not contain %q", r.Message, c.names)
			}
		})
	}
}

func TestAJobThatCanStartNeedsNoRoomInTheQueue(t *testing.T) {
	l := atNewest(t)
	l.ok(register("big", "i1", spec("gpu0", 0, "big", "1"), spec("gpu1", 0, "big", "1"), spec("gpu2", 0, "big", "1")))
	s := selecting("!big")
	s.Env = map[string]string{"A": strings.Repeat("a", 60_000)}
	for range 20 {
		l.queued(s)
	}
	l.ok(configured("max_queued", 1))
	l.ok(configured("max_selectors", 1))
	l.ok(configured("max_queued_bytes", 1<<20))
	s.Selector = "big"
	for _, s.Count = range []uint32{2, 1} {
		l.wantJob(l.queued(s).Number, model.JobAssigned)
	}
	l.refused(command.QueueFull, submit(s))
}

// The device that each entry frees goes to an earlier job, so the new ones stay in the queue.
func TestSubmitsBesideTheEndOfAJobCannotGrowTheQueueForever(t *testing.T) {
	l := atNewest(t)
	l.ok(configured("max_queued", 1))
	more := submit(pinned("box:gpu0"))
	l.many(more, more)
	for range 20 {
		running := l.job(l.m.View().Lease(l.device("box:gpu0").Lease).Jobs[0])
		l.many(exited(running, "i1", 0), more, more, more)
	}
	if n := l.m.View().Counts().Queued; n > 10 {
		t.Errorf("%d jobs are queued", n)
	}
}

// Only the scheduler that was not restored knows that a device was once paused for the user.
func TestAdmissionIsTheSameAfterASnapshot(t *testing.T) {
	l := atNewest(t)
	l.failOnGPU0("ann", "ann", "ann")
	l.ok(exited(l.queued(ofUser("ann", pinned("box:gpu0"))), "i1", 0))
	l.failOnGPU0("ann", "ann")
	last := l.running(l.queued(ofUser("ann", pinned("box:gpu0"))))
	in := inside(last)
	in.Hold, in.Of = 0, last.Number
	l.running(l.queued(in)) // so the end of the job frees no device
	for range 10 {
		l.queued(ofUser("ann", pinned("box:gpu0")))
	}
	l.ok(configured("max_queued", 1))
	other := *l
	other.m = restored(t, l.m)
	entry := []any{exited(last, "i1", 1), submit(ofUser("ann", pinned("box:gpu1")))}
	if a, b := l.many(entry...)[1].Code, other.many(entry...)[1].Code; a != b || l.m.Digest() != other.m.Digest() {
		t.Errorf("the submit has the result %q, and %q after a snapshot", a, b)
	}
	if l.device("box:gpu0").Suspect == "" {
		t.Error("the entry has not made the device suspect")
	}
}

func TestOneUserCannotUseUpTheWebhooks(t *testing.T) {
	for name, c := range map[string]struct {
		limit int
		cause func(*log, model.JobSpec)
	}{
		"notifications": {MaxNotices, func(l *log, s model.JobSpec) { l.ok(exited(l.queued(notifying(s)), "i1", 0)) }},
		"time limits": {maxUserWebhooks, func(l *log, s model.JobSpec) {
			f := exited(l.queued(s), "i1", 143)
			f.End = model.EndTimedOut
			l.ok(f)
		}},
	} {
		l := atNewest(t)
		l.check = false
		for range c.limit + 5 {
			c.cause(l, pinned("box:gpu0"))
		}
		c.cause(l, ofUser("bob", pinned("box:gpu0")))
		v := l.m.View()
		all := v.webhooks.all()
		if len(all) != c.limit+2 || all[c.limit].Lost != 5 || v.Job(all[c.limit+1].Job).Submitter != "bob" {
			t.Errorf("%s: %d webhooks, the last is %+v", name, len(all), all[len(all)-1])
		}
	}
}
