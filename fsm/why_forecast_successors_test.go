package fsm

import (
	"testing"

	"rcd/model"
	"rcd/scheduler"
)

// startAfterMS returns how long a queued job is expected to wait, or -1 if that is unknown.
func (l *log) startAfterMS(j *model.Job) int64 {
	v := l.m.View()
	start := v.Forecast(v.NowMS(), nil).StartOf(j)
	if start.AtMS == 0 {
		return -1
	}
	return start.AtMS - v.NowMS()
}

func TestAnExpectedStartIncludesTheJobsThatEnterTheQueueBeforeIt(t *testing.T) {
	array := func(size int, after ...model.Dependency) func(*log) {
		return func(l *log) {
			b := seeds(size)
			b.Jobs[0], b.AtOnce = gpus(1, 0, hourS), 1
			b.Jobs[0].After = after
			l.ok(b)
		}
	}
	child := func(parents ...model.Dependency) func(*log) {
		return func(l *log) {
			s := gpus(1, 0, hourS)
			s.After = parents
			l.queued(s)
		}
	}
	requeued := func(l *log) {
		s := gpus(1, 0, hourS)
		s.Requeue = true
		l.queued(s)
	}
	for name, c := range map[string]struct {
		ahead []func(*log)
		runs  int64 // 0: the start is unknown
	}{
		"an array":             {[]func(*log){array(5)}, 5},
		"a very long array":    {[]func(*log){array(MaxForecast + 2)}, 0},
		"a pipeline":           {[]func(*log){child(), child(model.Dependency{Job: 1}), child(model.Dependency{Job: 1}, model.Dependency{Job: 2})}, 3},
		"a job after an array": {[]func(*log){array(3), child(model.Dependency{Job: 1, Array: true})}, 4},
		"an array after a job": {[]func(*log){child(), array(3, model.Dependency{Job: 1})}, 4},
		"a job that requeues":  {[]func(*log){requeued}, model.MaxRequeues + 1},
	} {
		t.Run(name, func(t *testing.T) {
			l := yielding(t, 1)
			for _, submit := range c.ahead {
				submit(l)
			}
			want := c.runs * scheduler.OccupationMS(hourS)
			if c.runs == 0 {
				want = -1
			}
			if got := l.startAfterMS(l.queued(filler(1, 0))); got != want {
				t.Errorf("the preemptible job starts after %d ms, want %d", got, want)
			}
		})
	}
}
