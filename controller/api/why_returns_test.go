package api

import (
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

func TestWhyAndTheLogShowEachReturnOfADevice(t *testing.T) {
	silence := func(c *cluster, d time.Duration) {
		c.advance(d)
		ms := d.Milliseconds()
		c.must(&command.Sweep{EpochMS: ms, Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: ms, DetachedMS: ms}}})
	}
	contact := &command.Sweep{Contacts: []command.AgentContact{{Host: "box", Instance: "agent-1"}}}
	for name, want := range map[string]struct {
		events func(c *cluster)
		device string
		step   string
	}{
		"with its job after a long silence": {func(c *cluster) {
			silence(c, 6*time.Minute)
			c.must(contact)
		}, "box:gpu0", "box:gpu0 returned to service"},
		"with its job after a short silence": {func(c *cluster) {
			silence(c, time.Minute)
			c.must(contact)
		}, "box:gpu0", "box:gpu0 is reported by its host again"},
		"cleared on a drained host": {func(c *cluster) {
			c.must(&command.HostDrain{Host: "box"})
			c.must(&command.DeviceFault{Device: "box:gpu1", Detail: "fan stopped"})
			c.must(&command.DeviceClear{Device: "box:gpu1"})
		}, "box:gpu1", "box:gpu1 returned to service"},
		"cleared on a silent host": {func(c *cluster) {
			silence(c, 6*time.Minute)
			c.must(&command.DeviceClear{Device: "box:gpu1"})
		}, "box:gpu1", "box:gpu1 is no longer out of service; the host of box:gpu1 is unreachable"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.nodes["c2"]
				n.submit(submitLimited)
				c.start(1)
				want.events(c)
				if why, text := n.reasons(want.device); why.Steps[len(why.Steps)-1].Text != want.step {
					t.Errorf("steps\n%s", text)
				}
				if lines := n.logLines("device=" + want.device); strings.Count(lines[len(lines)-1], want.step) != 1 {
					t.Errorf("log %q", lines)
				}
			})
		})
	}
	t.Run("not before a manual clear", func(t *testing.T) {
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.nodes["c2"]
			c.must(&command.MemberPut{ID: "c1", Incarnation: "a", Supports: 3})
			c.must(&command.FeatureRaise{Level: 3, Members: []string{"c1"}})
			c.must(&command.Recover{Host: "box", Instance: "agent-1", RequireManualClear: true})
			n.submit(submitLimited)
			c.start(1)
			silence(c, 6*time.Minute)
			c.must(contact)
			if why, _ := n.reasons("box:gpu0"); !strings.HasSuffix(why.State, "after the job: rc clear box:gpu0") || c.job(1).State != model.JobRunning {
				t.Errorf("%+v", why)
			}
		})
	})
}

func TestWhyWarnsOfARunningJobOnAFailedGPU(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited)
		c.start(1)
		c.must(&command.DeviceFault{Device: "box:gpu1", Detail: "fan stopped"})
		if why, _ := n.reasons("j-1"); strings.Contains(why.State, "warning") {
			t.Errorf("a warning about another job's GPU: %s", why.State)
		}
		c.must(&command.DeviceFault{Device: "box:gpu0", Detail: "XID 48"})
		const want = "; warning: box:gpu0 is out of service, so the job may fail: XID 48"
		if why, _ := n.reasons("j-1"); !strings.HasSuffix(why.State, want) {
			t.Errorf("got %q, want the end %q", why.State, want)
		}
		c.finish(1, model.EndExited, 0, "")
		if why, _ := n.reasons("j-1"); strings.Contains(why.State, "warning") {
			t.Errorf("a warning about a finished job: %s", why.State)
		}
	})
}
