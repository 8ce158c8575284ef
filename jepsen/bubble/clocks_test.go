package bubble

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/controller/api"
	"rcd/internal/clock"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

// The clocks differ so much that both remaining controllers are far from any median after the
// middle one is lost.
func TestWrongClocksKeepLeader(t *testing.T) {
	wrong := map[string]time.Duration{"c1": -time.Hour, "c2": 0, "c3": 40 * time.Second}
	change := func(id string, _ *ctl.Config, deps *ctl.Deps) { deps.Clock = clock.Skewed(wrong[id]) }
	inFleetOf(t, change, func(t *testing.T, f *fleet) {
		polling.True(f.t, "alarm about the clocks on every controller", func() bool {
			for _, n := range f.nodes {
				if text := f.alarmText(n, wire.AlarmClocks); !strings.Contains(text, "c1 -3600.0 s") || !strings.Contains(text, "c3 +40.0 s") {
					return false
				}
			}
			return true
		})
		f.net.Isolate("c2")
		left := f.others(f.nodes[1])
		f.submit()
		leader := func() (n *rig.Node) {
			polling.True(f.t, "leader", func() bool { n = rig.Leader(left); return n != nil })
			return n
		}
		term := f.status(leader()).Term
		time.Sleep(time.Minute) // in virtual time
		if now := f.status(leader()).Term; now != term {
			t.Errorf("leadership moved from term %d to %d", term, now)
		}
	})
}

// The clock of the host is right here, and those of the controllers are not.
func TestTheWrongClockOfAHostIsReported(t *testing.T) {
	change := func(_ string, _ *ctl.Config, deps *ctl.Deps) { deps.Clock = clock.Skewed(10 * time.Second) }
	inFleetOf(t, change, func(t *testing.T, f *fleet) {
		polling.True(f.t, "alarm about the clock of the host", func() bool {
			return strings.Contains(f.alarmText(f.leader(), wire.AlarmHostClocks), "box -10.0 s")
		})
		for _, n := range f.nodes { // each of them knows it
			c, err := client.New(client.Options{Controllers: []string{"http://" + n.ID + ":8080"}, Token: rig.AdminToken, Dial: f.net.Dialer("desk")})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			hosts, err := c.Hosts(t.Context())
			if err != nil || len(hosts) != 1 || hosts[0].ClockMS > -9990 || hosts[0].ClockMS < -10_010 {
				t.Errorf("%s: %+v, %v", n.ID, hosts, err)
			}
		}
	})
}

// settableClock is a wall clock that an operator can set. Unlike in a real one, a step also changes its
// differences, and so the stamps of entries. So set it only back, or while its controller is stopped.
type settableClock struct{ ahead atomic.Int64 }

func (c *settableClock) Now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

func TestOneStartWithAClockThatIsAheadLeavesNoTrace(t *testing.T) {
	for name, tt := range map[string]struct {
		ahead   time.Duration
		restart bool
	}{
		"nine hours, and a restart": {9 * time.Hour, true},
		"a year, while it runs":     {365 * 24 * time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			var wall settableClock
			change := func(_ string, _ *ctl.Config, deps *ctl.Deps) { deps.Clock = &wall }
			inFleetFrom(t, 1, change, func(t *testing.T, f *fleet) {
				restart := func(ahead time.Duration) {
					if err := f.nodes[0].Stop(); err != nil {
						t.Fatal(err)
					}
					wall.ahead.Store(int64(ahead))
					if err := f.nodes[0].Start(); err != nil {
						t.Fatal(err)
					}
				}
				job := f.run("box:gpu0")
				started := *f.job(job).StartedAt
				restart(tt.ahead)
				time.Sleep(13 * time.Second)
				f.box.Exit(job, 0)
				polling.True(t, "the end of the job", func() bool { return f.job(job).FinishedAt != nil })
				ended := time.Now()

				if wall.ahead.Store(0); tt.restart {
					restart(0)
				}
				time.Sleep(5 * time.Second)
				j := f.job(job)
				if !j.StartedAt.Equal(started) || j.FinishedAt.Sub(ended).Abs() > 5*time.Second {
					t.Errorf("the job ran from %v to %v, want from %v to %v", j.StartedAt, j.FinishedAt, started, ended)
				}
				status, err := f.rc.Status(t.Context(), "")
				if err != nil {
					t.Fatal(err)
				}
				for _, change := range status.Changes {
					if time.Until(change.At) > time.Minute {
						t.Errorf("the last hour has a change in the future: %+v", change)
					}
				}
				if at := f.job(f.run("box:gpu1")).SubmittedAt; time.Since(at).Abs() > 5*time.Second {
					t.Errorf("a new job was submitted at %v, but it is %v", at, time.Now())
				}
			})
		})
	}
}

// wantUsage ends the only job, and checks that at least some time is billed.
func (f *fleet) wantUsage(leader *rig.Node, job uint64, least time.Duration) {
	f.t.Helper()
	f.box.Exit(job, 0)
	polling.True(f.t, "the end of the job", func() bool { return f.job(job).FinishedAt != nil })
	view, _, err := leader.Controller.Read(f.t.Context(), api.ReadOptions{})
	if err != nil {
		f.t.Fatal(err)
	}
	if rows, _ := view.Usage(model.UsageByUser, 0, view.NowMS()); len(rows) != 1 || rows[0].DeviceMS < least.Milliseconds() {
		f.t.Errorf("the usage is %+v, want at least %v", rows, least)
	}
}

func TestAJobOnAnIdleLogKeepsItsUsageOverARestart(t *testing.T) {
	inFleetFrom(t, 1, nil, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		time.Sleep(8 * time.Minute)
		view, _, err := f.nodes[0].Controller.Read(t.Context(), api.ReadOptions{})
		if err != nil || view.UptimeMS() < (5*time.Minute).Milliseconds() {
			t.Fatalf("a power cut would lose more than 5 minutes of uptime: %v", err)
		}
		if err := errors.Join(f.nodes[0].Stop(), f.nodes[0].Start()); err != nil {
			t.Fatal(err)
		}
		f.wantUsage(f.nodes[0], job, 8*time.Minute)
	})
}

func TestAJobOnAnIdleLogKeepsItsUsageWhenTheLeaderFails(t *testing.T) {
	inFleetOf(t, nil, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		time.Sleep(3 * time.Minute)
		f.wantUsage(f.powerOff(f.leader()), job, 3*time.Minute)
	})
}

func TestClusterTimeFollowsAMajorityOfTheClocks(t *testing.T) {
	walls := map[string]*settableClock{"c1": {}, "c2": {}, "c3": {}}
	for _, wall := range walls {
		wall.ahead.Store(int64(9 * time.Hour))
	}
	change := func(id string, _ *ctl.Config, deps *ctl.Deps) { deps.Clock = walls[id] }
	inFleetOf(t, change, func(t *testing.T, f *fleet) {
		others := f.others(f.leader())
		for i, want := range []time.Duration{9 * time.Hour, 0} {
			walls[others[i].ID].ahead.Store(0)
			time.Sleep(20 * time.Second)
			job := f.run("box:gpu0")
			if ahead := time.Until(f.job(job).SubmittedAt); (ahead - want).Abs() > 5*time.Second {
				t.Errorf("with %d right clocks, cluster time is %v ahead, want %v", i+1, ahead, want)
			}
			f.box.Exit(job, 0)
		}
	})
}

// alarmText returns the message of an alarm on one controller, or "".
func (f *fleet) alarmText(n *rig.Node, code string) string {
	for _, a := range f.status(n).Alarms {
		if a.Code == code {
			return a.Message
		}
	}
	return ""
}
