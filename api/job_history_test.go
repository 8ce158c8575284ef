package api

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay"
)

func TestTheIDOfADeletedJobNeverStandsForAnother(t *testing.T) {
	const gone = "has left the history"
	for _, jobs := range []int{10, 11} { // one or two IDs begin with j-1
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
