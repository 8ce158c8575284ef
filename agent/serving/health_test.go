package serving

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/tunnel"
	"rcd/model"
)

var errStatus = errors.New("GET /health returned status 503")

// monitored probes a program for up to an hour, and returns when its job was killed, or 0.
func monitored(t *testing.T, p *Program, enabled bool, probe func() error, callers func(context.Context)) time.Duration {
	p.stored.Listener = "127.0.0.1:1"
	var calling sync.WaitGroup
	defer calling.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	calling.Go(func() {
		time.Sleep(time.Second / 2) // never at the time of a probe
		callers(ctx)
	})
	if p.monitor(ctx, Watcher{Monitors: func() bool { return enabled }}, func() bool { return true }, probe) == nil {
		return 0
	}
	return time.Duration(p.clock())
}

func TestErrorsAreReportedAfterAMinuteAndEndTheJobAfterFive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, probes := ready(), 0
		killed := monitored(t, p, true, func() error {
			if probes++; probes == 10 {
				return nil
			}
			return errStatus
		}, func(context.Context) {
			for i, want := range []bool{false, true, false, true} {
				time.Sleep(time.Minute)
				admit(t, p, false).Responded() // that excuses only time-outs
				if cause, _ := p.Unready(); (cause != "") != want {
					t.Errorf("after %d min the report is %q", i+1, cause)
				}
			}
		})
		if want := 11*15*time.Second + 5*time.Minute; killed != want || p.UnreadyTime() != 7*time.Minute {
			t.Errorf("killed after %s, want %s; unready for %s, want 7m", killed, want, p.UnreadyTime())
		}
	})
}

func TestNoProbeFollowsReadinessAtALowerFeatureLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		monitored(t, ready(), false, func() error { t.Fatal("a probe was sent"); return nil }, func(context.Context) {})
	})
}

func TestOnlyWorkForCallersExcusesATimeOut(t *testing.T) {
	const unexcused, excused = 6 * time.Minute, 21 * time.Minute
	stream := func(r *Request) { r.Responding(); r.Responded() }
	for name, tt := range map[string]struct {
		probe, retries bool
		eachMinute     func(*Request)
		want           time.Duration
	}{
		"a stream":            {eachMinute: stream},
		"scrapes":             {probe: true, eachMinute: stream, want: unexcused},
		"a long request":      {eachMinute: func(*Request) {}, want: excused},
		"bytes of the caller": {eachMinute: (*Request).Used, want: excused},
		"a caller that left":  {eachMinute: (*Request).End, want: unexcused + 45*time.Second},
		"retries":             {retries: true, eachMinute: (*Request).End, want: excused},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := ready()
			got := monitored(t, p, true, func() error { time.Sleep(probeTimeout); return errTimedOut }, func(ctx context.Context) {
				for r := admit(t, p, tt.probe); sleep(ctx, time.Minute); {
					tt.eachMinute(r)
					if tt.retries {
						r = admit(t, p, false)
					}
				}
			})
			if got != tt.want {
				t.Errorf("%s: killed after %s, want %s", name, got, tt.want)
			}
		})
	}
}

func TestAProgramThatAcceptsNoConnectionTimesOut(t *testing.T) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	socket, err := tunnel.FindSocket(l.Addr().(*net.TCPAddr).AddrPort().Port(), watcher(os.Getpid()).Processes)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := get(ctx, socket, "/"); !errors.Is(err, errTimedOut) {
		t.Errorf("got %v, want a time-out", err)
	}
}

func TestAClosedPortIsAnErrorOnlyAfterReadiness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for listener, want := range map[string]string{"": "does not listen", "127.0.0.1:1": "has closed its port"} {
			p, w := New("", model.Serves{}, 0), watcher() // no socket has the port 0
			p.stored.Listener = listener
			if listener != "" {
				p.health.failing = replaceAfter - time.Second
			}
			w.Timeout, w.Monitors = otherPortsEvery, func() bool { return true }
			err := p.Watch(t.Context(), w)
			if cause, _ := p.Unready(); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(cause, want) {
				t.Errorf("error %v and report %q, want %q", err, cause, want)
			}
		}
	})
}
