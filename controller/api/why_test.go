package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/controller/api/audit"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// reasons returns the response about a job or a device, and its steps as text.
func (n *node) reasons(path string) (wire.Why, string) {
	n.cluster.t.Helper()
	resp, raw := n.do("GET", "/v1/why/"+path, viewerToken, "")
	if resp.StatusCode != 200 {
		n.cluster.t.Fatalf("%d %s", resp.StatusCode, raw)
	}
	why, text := decode[wire.Why](n.cluster.t, raw), ""
	for _, step := range why.Steps {
		text += step.Text + "\n"
	}
	return why, text
}

func TestWhyAJobHasItsState(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited)
		n.submit(strings.Replace(submitLimited, "{", `{"env":{"KEY":"`+secret+`"},`, 1))
		if why, _ := n.reasons("j-2"); !strings.HasPrefix(why.State, "ann@box's job j-2 is queued: waiting for box:gpu0, in use by ann@box's job j-1") {
			t.Errorf("%+v", why)
		}
		c.advance(time.Minute)
		c.start(1)
		c.finish(1, model.EndExited, 3, "")
		c.start(2)
		why, text := n.reasons("j-2")
		want := "ann@box submitted j-2\n" +
			"ann@box's job j-1 ended: failed with exit code 3; ann@box's job j-2 was assigned to box:gpu0\n" +
			"ann@box's job j-2 started on box\n"
		if text != want || !why.Complete || why.From != nil || why.State != "ann@box's job j-2 is running on box:gpu0 (80G)" {
			t.Errorf("%+v, steps\n%s", why, text)
		}
		if last := why.Steps[2]; last.Index != c.machine.Index() || last.Time.IsZero() {
			t.Errorf("%+v", last)
		}
		if why, text = n.reasons("j-2?n=1"); why.Complete || !strings.HasSuffix(text, " started on box\n") || !strings.HasPrefix(text, "ann@box submitted") {
			t.Errorf("with a limit: %+v, steps\n%s", why, text)
		}

		// A controller that has started from a snapshot knows only what the job itself contains.
		c.advance(time.Minute)
		n.events.Restored(c.machine.View())
		c.finish(2, model.EndExited, 0, "")
		why, text = n.reasons("j-2")
		if text != "ann@box submitted j-2\nann@box's job j-2 started on box\nann@box's job j-2 ended: succeeded\n" || why.Complete || why.From == nil {
			t.Errorf("after a restart: %+v, steps\n%s", why, text)
		}
		if why.Steps[0].Index != 0 || why.Steps[2].Index == 0 {
			t.Errorf("%+v", why.Steps)
		}
		resp, raw := n.do("GET", "/v1/why/j-9", clientToken, "")
		wantError(t, resp, raw, 404, wire.CodeNotFound)
		resp, raw = n.do("GET", "/v1/why/j-", clientToken, "")
		wantError(t, resp, raw, 400, wire.CodeAmbiguous)
		resp, raw = n.do("GET", "/v1/why/box:gpu9", clientToken, "")
		wantError(t, resp, raw, 404, wire.CodeNotFound)
		resp, raw = n.do("GET", "/v1/why/j-1?n=0", clientToken, "")
		wantError(t, resp, raw, 400, wire.CodeBadRequest)
	})
}

func TestWhyADeviceHasItsState(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited)
		c.start(1)
		c.finish(1, model.EndExited, 0, "")
		c.request("f1", "box", &command.DeviceFault{Device: "box:gpu0", Detail: "fan stopped"})
		if why, _ := n.reasons("box:gpu0"); why.State != "box:gpu0 is out of service: fan stopped" {
			t.Errorf("%+v", why)
		}
		n.submit(submitLimited)
		c.request("f2", "root", &command.DeviceClear{Device: "box:gpu1"}) // rejected
		c.request("f3", "root", &command.DeviceClear{Device: "box:gpu0"}) // the job starts in the same entry
		why, text := n.reasons("box:gpu0")
		want := "the agent on box registered; box:gpu0 is free\n" +
			"ann@box's job j-1 was assigned to box:gpu0\n" +
			"ann@box's job j-1 ended: succeeded; box:gpu0 is free\n" +
			"box:gpu0 was taken out of service: fan stopped (reported by box)\n" +
			"box:gpu0 returned to service; ann@box's job j-2 was assigned to box:gpu0 (cleared by root)\n"
		if text != want || !why.Complete || why.State != "box:gpu0 is busy; ann@box's job j-2 is using it" {
			t.Errorf("%+v, steps\n%s", why, text)
		}
		c.request("f4", "root", &command.HostDrain{Host: "box", Reason: "new fans"})
		why, text = n.reasons("box:gpu1")
		if !strings.HasSuffix(text, "host box is being drained: new fans (requested by root)\n") || !strings.HasPrefix(why.State, "box:gpu1 is drained") {
			t.Errorf("%+v, steps\n%s", why, text)
		}
	})
}

// logLines returns all pages of a list, one line for each command with its effects.
func (n *node) logLines(query string) (lines []string) {
	n.cluster.t.Helper()
	for page := (wire.RaftLog{More: true}); page.More; {
		resp, raw := n.do("GET", fmt.Sprintf("/v1/raft/log?index=%d&%s", page.Next, query), viewerToken, "")
		if resp.StatusCode != 200 {
			n.cluster.t.Fatalf("%d %s", resp.StatusCode, raw)
		}
		page = decode[wire.RaftLog](n.cluster.t, raw)
		for _, e := range page.Entries {
			lines = append(lines, strings.Join(append([]string{e.Kind, e.Decision}, e.Effects...), "|"))
		}
	}
	return lines
}

func TestFiltersOfTheRaftLog(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited)
		for range 2 * maxEntries { // several pages
			c.must(&command.JobPrune{Limit: 1})
		}
		c.advance(time.Hour)
		n.submit(submitLimited)
		c.start(1)
		c.request("k1", "eve", &command.JobKill{Job: 1, By: "eve"})
		c.finish(1, model.EndExited, 0, "")
		submitted := "job.enqueue|accepted|ann@box submitted j-1|ann@box's job j-1 was assigned to box:gpu0"
		started := "job.start|accepted|ann@box's job j-1 started on box"
		killed := "job.kill|not_job_owner"
		ended := "job.finish|accepted|ann@box's job j-1 ended: succeeded|ann@box's job j-2 was assigned to box:gpu0"
		for query, want := range map[string][]string{
			"job=j-1":                            {submitted, started, killed, ended},
			"job=j-2":                            {"job.enqueue|accepted|ann@box submitted j-2", ended},
			"job=j-1&kind=job.kill":              {killed},
			"device=box:gpu0&kind=job":           {submitted, "job.enqueue|accepted|ann@box submitted j-2", started, ended},
			"host=box&kind=job.start":            {started},
			"job=j-1&since=2026-03-01T12:30:00Z": {started, killed, ended},
			"job=j-1&since=1m":                   {submitted, started, killed, ended}, // the clock of the test is behind
			"host=far":                           nil,
			"device=box:gpu1&kind=device":        nil,
		} {
			if got := n.logLines(query); !slices.Equal(got, want) {
				t.Errorf("%s: got\n%s\nwant\n%s", query, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		}
		for _, bad := range []string{"job=7", "since=yesterday", "n=0", "index=x", "kind=job.k"} {
			resp, raw := n.do("GET", "/v1/raft/log?"+bad, viewerToken, "")
			wantError(t, resp, raw, 400, wire.CodeBadRequest)
		}
	})
}

// TestEffectsBelongToTheirCommand: a busy leader puts several commands into one entry.
func TestEffectsBelongToTheirCommand(t *testing.T) {
	m, events, decisions := fsm.New(fsm.Options{PanicOnInvariant: true}), NewEventLog(), new(audit.Decisions)
	apply := func(index uint64, bodies ...any) inspect.Entry {
		var commands [][]byte
		for _, body := range bodies {
			raw, err := command.Encode(command.Request{}, body)
			if err != nil {
				t.Fatal(err)
			}
			commands = append(commands, raw)
		}
		data, err := command.EncodeEntry(1, int64(index), commands)
		if err != nil {
			t.Fatal(err)
		}
		results, list, err := m.Apply(index, 1, data)
		if err != nil {
			t.Fatal(err)
		}
		events.Applied(m.View(), list)
		decisions.Applied(index, results)
		return inspect.Entry{Index: index, Term: 1, Kind: inspect.Command, Data: data}
	}
	apply(1, &command.EpochBegin{Node: "c1"})
	apply(2, &command.AgentRegister{Host: "box", MachineID: "m", BootID: "b", Instance: "i", Devices: []model.DeviceSpec{{Name: "gpu0"}}, Proof: model.Proof{SurvivorsChecked: true}})
	submit := func(who string) any {
		return &command.JobEnqueue{Jobs: []model.JobSpec{{Pinned: "box:gpu0", Submitter: who, Command: []string{"true"}}}}
	}
	entry := apply(3, submit("ann"), &command.DeviceClear{Device: "none"}, submit("bob"))
	var got []string
	for _, line := range LogLines(entry, events, decisions, LogFilter{}) {
		got = append(got, strings.Join(append([]string{line.Decision}, line.Effects...), "|"))
	}
	want := []string{"accepted|ann submitted j-1", "device_not_cleared", "accepted|bob submitted j-2|ann's job j-1 was assigned to box:gpu0"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if lines := LogLines(entry, events, decisions, LogFilter{Job: 2}); len(lines) != 1 || lines[0].Position != 2 {
		t.Errorf("%+v", lines)
	}
}

func TestWhyNamesThePhaseOfAJobWithDevices(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(strings.Replace(submitLimited, "{", `{"files":true,`, 1))
		if why, _ := n.reasons("j-1"); why.State != "ann@box's job j-1 is assigned on box:gpu0 (80G); it is waiting for its files" {
			t.Errorf("before its files: %s", why.State)
		}
		n.ask("POST", "/v1/jobs/j-1/kill", `{"submitter":"ann@box"}`, 200)
		c.finish(1, model.EndKilled, 0, "")
		n.submit(submitLimited)
		c.start(2)
		n.ask("POST", "/v1/jobs/j-2/kill", `{"submitter":"ann@box"}`, 200)
		if why, _ := n.reasons("j-2"); why.State != "ann@box's job j-2 is running on box:gpu0 (80G); it is being stopped" {
			t.Errorf("after a kill: %s", why.State)
		}
	})
}

func TestWhyAndTheQueueAgreeOnWhatASetWaitsFor(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		pair := []model.KV{{Key: "pool", Value: "pair"}}
		for _, host := range []string{"left", "right"} {
			devices := []model.DeviceSpec{{Name: "gpu0", Declared: pair}, {Name: "gpu1", Declared: pair}}
			c.must(&command.AgentRegister{Host: host, Instance: "i1", MachineID: host, Devices: devices})
		}
		n.submit(ofAnn(`"device_id":"left:gpu0","kind":"hold","max_runtime_seconds":600`))
		n.submit(ofAnn(`"device_id":"left:gpu1","command":["true"],"max_runtime_seconds":36000`))
		n.submit(ofAnn(`"device_id":"right:gpu0","command":["true"],"max_runtime_seconds":3600`))
		n.submit(ofAnn(`"selector":"pool=pair","command":["true"],"count":2`))
		why, _ := n.reasons("j-4")
		if !strings.Contains(why.State, "'s job j-3") || !strings.Contains(why.State, "it starts within about 1 h") || !strings.HasSuffix(why.State, "after j-3") {
			t.Errorf("want j-3 as the cause, and a start in an hour: %s", why.State)
		}
	})
}

func TestAnEndIsNotAnnouncedTwice(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited)
		c.start(1)
		c.finish(1, model.EndTimedOut, 143, "")
		const want = "j-1 ended at its time limit"
		if why, text := n.reasons("j-1"); !strings.Contains(why.State, want) || !strings.Contains(text, want) {
			t.Errorf("want %q in the state and the steps: %+v", want, why)
		}
	})
}
