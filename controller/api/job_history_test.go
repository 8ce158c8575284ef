package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

func TestADeletedJobIDNeverResolvesToAnotherJob(t *testing.T) {
	const gone = "has left the history"
	for _, jobs := range []int{10, 11} { // the deleted ID j-1 is a prefix of j-10, or of both j-10 and j-11
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.nodes["c2"]
			c.must(&command.MemberPut{ID: "c1", Supports: command.LevelMerge})
			c.must(&command.FeatureRaise{Level: command.LevelMerge})
			for range jobs {
				n.submit(submitTrue)
			}
			c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{JobRef: c.ref(1), ExitCode: new(int32(3))}})
			c.must(&command.ConfigSet{Settings: []command.Setting{{Name: "max_finished", Value: 0}}})
			c.must(&command.JobPrune{Limit: 10})

			check := func(method, path, body string, headers ...string) {
				t.Helper()
				for number, existed := range map[string]bool{"1": true, "99": false} {
					fill := strings.NewReplacer("-N", "-"+number).Replace
					resp, raw := n.do(method, fill(path), clientToken, fill(body), headers...)
					if resp.StatusCode != 404 || strings.Contains(raw, gone) != existed {
						t.Errorf("%s %s %s: %d %s; want 404, and %q: %t", method, fill(path), fill(body), resp.StatusCode, raw, gone, existed)
					}
				}
			}
			for _, rest := range []string{"", "/logs", "/gpus", "/gpus/history", "/results", "/results/size", "/tty/out"} {
				check("GET", "/v1/jobs/j-N"+rest, "")
			}
			for _, rest := range []string{"/stream", "/attach"} {
				check("GET", "/v1/jobs/j-N"+rest, "", "Connection", "Upgrade", "Upgrade", relay.UpgradeProtocol)
			}
			for _, rest := range []string{"/kill", "/release", "/requeue", "/again", "/results/delete", "/heartbeat", "/tty/in"} {
				check("POST", "/v1/jobs/j-N"+rest, `{"submitter":"ann@box"}`)
			}
			for _, field := range []string{`"hold":"j-N"`, `"device_id":"box:gpu0","after":["j-N"]`, `"device_id":"box:gpu0","from":["j-N"]`} {
				check("POST", "/v1/jobs", `{"submitter":"ann@box","command":["true"],`+field+"}")
			}
			check("POST", "/v1/jobs", `{"submitter":"ann@box","kind":"copy","stdio":"pipe","job":"j-N"}`)
			check("GET", "/v1/explain?job=j-N", "")
			check("GET", "/v1/arrays/a-N", "")
			check("POST", "/v1/arrays/a-N/kill", `{"submitter":"ann@box"}`)
			if why, _ := n.reasons("j-1"); why.ID != "j-1" || !strings.Contains(why.State, gone) {
				t.Errorf("rc why: %+v", why)
			}
		})
	}
}

func TestTransfersDoNotFillTheLog(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		c.request("hold", "ann", &command.JobEnqueue{Jobs: []model.JobSpec{{Kind: model.KindHold, Pinned: "box:gpu0", MaxRuntimeS: 60, Submitter: "ann"}}})
		c.start(1)
		specs := []model.JobSpec{
			{Kind: model.KindCopy, Stdio: model.StdioPipe, Pinned: "box:gpu0", Submitter: "ann"},
			{Hold: 1, Command: model.ForwardCommand, Stdio: model.StdioPipe, Submitter: "ann"},
		}
		const transfers, failing = 32, 20
		for number := uint64(2); number < 2+transfers; number++ {
			c.request(model.JobID(number), "ann", &command.JobEnqueue{Jobs: []model.JobSpec{specs[number%2]}})
			c.start(number)
			if number == failing {
				c.finish(number, model.EndExited, 1, "")
			} else {
				c.finish(number, model.EndExited, 0, "")
			}
		}
		c.must(&command.JobPrune{Limit: 1})
		for query, omitted := range map[string]int{"transfers=false": 3 * transfers, "routine=false&newest=true": 0} {
			log := decode[wire.RaftLog](t, n.ask("GET", "/v1/raft/log?n=2&"+query, "", 200))
			if len(log.Entries) != 2 || log.Omitted != omitted {
				t.Fatalf("%s: %+v; want 2 lines, and %d omitted", query, log, omitted)
			}
			if !strings.Contains(log.Entries[0].Text, "j-1 started") || !strings.Contains(log.Entries[1].Text, "j-20 ended") {
				t.Errorf("%s: %+v; want the start of the hold and the failure", query, log.Entries)
			}
		}
		if lines := n.logLines("job=j-2"); len(lines) != 3 {
			t.Errorf("the log of a copy is %q, want 3 lines", lines)
		}
		changes := n.audits("who=ann").Changes
		if len(changes) != 1+transfers || changes[0].Transfer || !changes[1].Transfer || !changes[2].Transfer {
			t.Errorf("the audit must have and mark all transfers: %+v", changes)
		}
		if _, text := n.reasons("box:gpu0"); !strings.Contains(text, "j-1 was assigned") || strings.Contains(text, "j-33") {
			t.Errorf("connections displace the history of the device:\n%s", text)
		}
	})
}

func TestTheRaftLogShowsHowEachJobEnded(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		for range 3 {
			n.submit(submitTrue)
		}
		c.must(&command.JobKill{Job: 3, By: "ann@box", Admin: true})
		c.finish(1, model.EndExited, 0, "")
		c.finish(2, model.EndKilled, 143, "")
		n.submit(submitTrue)
		// This job depends on j-4, so the Raft command that reports j-4's failure ends both jobs.
		n.submit(`{"submitter":"ann@box","device_id":"box:gpu1","command":["eval"],"after":["j-4"]}`)
		c.start(4)
		c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{JobRef: c.ref(4), ExitCode: new(int32(139)), Signal: 11}})
		n.submit(`{"submitter":"ann@box","device_id":"box:gpu1","command":["train"],"retries":1}`)
		c.start(6)
		c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{
			JobRef: c.ref(6), ExitCode: new(int32(3)), Origin: model.OriginDevice,
		}})
		got := ""
		for _, e := range decode[wire.RaftLog](t, n.ask("GET", "/v1/raft/log", "", 200)).Entries {
			for _, end := range e.Ends {
				got += "; " + end.JobID + " " + end.State + " " + end.Code
				if end.ExitCode != nil {
					got += fmt.Sprint(" ", *end.ExitCode)
				}
				if end.Signal != "" {
					got += " " + end.Signal
				}
				if !strings.Contains(e.Effects[end.Effect], end.JobID+" ended") {
					t.Errorf("%+v belongs to another of %q", end, e.Effects)
				}
			}
		}
		if want := "; j-3 killed cancelled; j-1 succeeded exited 0; j-2 killed killed 143" +
			"; j-4 failed exited 139 SIGSEGV; j-5 killed dependency_failed; j-6 failed exited 3"; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	})
}
