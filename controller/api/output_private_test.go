package api

import (
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// withTeam runs f in a cluster where the users ann and bob are in the same group, and the user cat
// is in a different group.
func withTeam(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		c.allowGroups()
		for _, name := range []string{"ann", "bob", "cat"} {
			c.token("rc_"+name, name, model.RoleClient, 0)
		}
		c.token("rc_root", "root", model.RoleAdmin, 0)
		c.token("rc_wall", "wall", model.RoleViewer, 0)
		c.must(&command.GroupSet{Name: "vision", SetMembers: true, Members: []string{"ann", "bob", "wall"}})
		c.must(&command.GroupSet{Name: "speech", SetMembers: true, Members: []string{"cat", "root"}})
		f(t, c, n)
	})
}

func (c *cluster) setPrivateOutput(value int64) {
	c.must(&command.ConfigSet{Settings: []command.Setting{{Name: "private_output", Value: value}}})
}

// wantReader checks that every route that exposes the logs of job j-1, which belongs to the job
// array a-1, grants token access if allowed is true and denies it otherwise.
func (c *cluster) wantReader(token string, allowed bool) {
	c.t.Helper()
	for _, via := range []string{"c1", "c2"} {
		n := c.nodes[via]
		for _, route := range []string{"logs", "logs?tail=1", "logs?since=1h", "logs?stale=true"} {
			resp, raw := n.do("GET", "/v1/jobs/j-1/"+route, token, "")
			refused := resp.StatusCode == 403 && strings.Contains(raw, "an administrator can")
			if strings.Contains(raw, secret) != allowed || refused == allowed {
				c.t.Errorf("%s with %s through %s: %d %q", route, token, via, resp.StatusCode, raw)
			}
		}
		if status, raw := n.send(ownedRequest{method: "GET", path: "/v1/jobs/j-1/stream"}, token, ""); (status == 101) != allowed {
			c.t.Errorf("stream with %s through %s: %d %s", token, via, status, raw)
		}
		m := fetchAs[wire.ArrayMembers](n, token, "GET", "/v1/arrays/a-1/members?last_line=true", "").Members[0]
		if (m.LastLine == secret) != allowed || m.LastLineMissing == allowed {
			c.t.Errorf("last line with %s through %s: %+v", token, via, m)
		}
		if _, raw := n.do("GET", "/v1/jobs/j-1", token, ""); !strings.Contains(raw, "train.py") {
			c.t.Errorf("the command with %s: %s", token, raw)
		}
	}
}

const submitTraining = `{"submitter":"ann","device_id":"box:gpu0","command":["train.py"]}`

func TestPrivateOutputIsForTheOwnerAndItsGroups(t *testing.T) {
	withTeam(t, func(t *testing.T, c *cluster, n *node) {
		fetchAs[wire.Array](n, "rc_ann", "POST", "/v1/arrays", rangeOf(submitTraining, 2))
		c.runMember(1, secret, 0)
		c.wantReader("rc_cat", true)
		c.setPrivateOutput(1)
		for token, allowed := range map[string]bool{
			"rc_ann": true, "rc_bob": true, "rc_cat": false, "rc_root": false, "rc_wall": false, clientToken: false, adminToken: false,
		} {
			c.wantReader(token, allowed)
		}
		c.must(&command.GroupRemove{Name: "vision"})
		c.wantReader("rc_ann", true)
		c.wantReader("rc_bob", false)
	})
}

func TestAClaimedNameSharesPrivateOutputWithNoGroup(t *testing.T) {
	withTeam(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(rangeOf(submitTraining, 2))
		c.runMember(1, secret, 0)
		c.setPrivateOutput(1)
		c.wantReader(clientToken, true)
		c.wantReader("rc_ann", false)
		c.wantReader("rc_bob", false)
	})
}

func TestARefusalToShowLogsAdvisesWhatWouldAdmitTheReader(t *testing.T) {
	const setting = "rc settings private_output 0"
	withTeam(t, func(t *testing.T, c *cluster, n *node) {
		c.token("rc_dee", "dee@lab", model.RoleClient, 0)
		n.submitAs("rc_ann", submitTraining)
		n.submitAs(clientToken, submitTraining)
		c.setPrivateOutput(1)
		for _, want := range []struct{ token, job, command string }{
			{"rc_cat", "j-1", "rc group set logs-ann-cat --members ann,cat"},
			{"rc_dee", "j-1", "rc group set logs-2bb5ca7e --members ann,dee@lab"},
			{"rc_wall", "j-1", setting},
			{adminToken, "j-1", setting},
			{"rc_cat", "j-2", setting},
		} {
			if _, raw := n.do("GET", "/v1/jobs/"+want.job+"/logs", want.token, ""); !strings.Contains(raw, want.command+`"`) {
				t.Errorf("the logs of %s with %s: %s; want the advice %s", want.job, want.token, raw, want.command)
			}
		}
	})
}

func TestAnOpenLogStreamEndsWhenItsReaderLosesAccess(t *testing.T) {
	withTeam(t, func(t *testing.T, c *cluster, n *node) {
		n.submitAs("rc_ann", submitTraining)
		c.start(1)
		read := func(token string) chan string {
			text := make(chan string, 1)
			go func() { text <- n.readUntilBroken("/v1/jobs/j-1/logs", token) }()
			return text
		}
		printLine := func(line string) {
			c.spool(1).print(line + "\n")
			time.Sleep(time.Second)
		}
		ann, bob, cat := read("rc_ann"), read("rc_bob"), read("rc_cat")
		printLine("all")
		c.setPrivateOutput(1)
		printLine("group")
		c.must(&command.GroupRemove{Name: "vision"})
		printLine("owner")
		c.finish(1, model.EndExited, 0, "")
		for text, want := range map[chan string]string{cat: "all\n", bob: "all\ngroup\n", ann: "all\ngroup\nowner\n"} {
			if got := <-text; got != want {
				t.Errorf("an open stream returned %q, want %q", got, want)
			}
		}
	})
}

func TestGroupMembersCannotAttachToEachOthersTerminals(t *testing.T) {
	withTeam(t, func(t *testing.T, c *cluster, n *node) {
		n.submitAs("rc_ann", `{"device_id":"box:gpu0","command":["sh"],"stdio":"tty"}`)
		c.start(1)
		c.setPrivateOutput(1)
		for _, route := range []string{"attach", "attach?submitter=ann", "attach?take_over=true", "tty/out"} {
			resp, raw := n.do("GET", "/v1/jobs/j-1/"+route, "rc_bob", "", "Connection", "Upgrade", "Upgrade", relay.UpgradeProtocol)
			wantError(t, resp, raw, 403, string(command.NotJobOwner))
		}
	})
}
