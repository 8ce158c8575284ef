package api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

func TestMembersHaveTheLastLinesOfTheirOutput(t *testing.T) {
	long := strings.Repeat("x", 3*searchStep)
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(rangeOf(submitTrue, 7))
		for i, text := range []string{"a\n\x1b[1macc 0.9\x1b[0m\u202e\n\n", long + "\n" + long[:600] + "\n", long + "end", "", "lost\n"} {
			c.runMember(uint64(i+1), text, 0)
		}
		c.spool(5).change(func() { c.outputs[5].lost = 5 })
		c.start(6)
		c.spool(6).print(long + "\n 10%\r 20%\r")
		const room = wire.MaxLastLine - len("…")
		want := []string{`acc 0.9\u202e`, long[:room] + "…", "…" + long[:room-3] + "end", "", "missing", "20%", ""}
		for _, via := range []string{"c1", "c2"} {
			if got := c.nodes[via].lastLines("a-1"); !slices.Equal(got, want) {
				t.Errorf("through %s: %q", via, got)
			}
		}
		if m := n.members("a-1", "").Members[0]; m.LastLine != "" {
			t.Errorf("without a request: %+v", m)
		}
	})
}

func TestASilentHostShortensAPageOfLastLines(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(rangeOf(submitTrue, 3*memberReaders))
		for number := range uint64(3 * memberReaders) {
			c.runMember(number+1, "done\n", 0)
			c.spool(number + 1).goAway()
		}
		for _, via := range []string{"c1", "c2"} {
			begun := time.Now()
			page := c.nodes[via].members("a-1", "last_line=true")
			if time.Since(begun) > 2*searchTimeout || len(page.Members) != memberReaders || page.NextCursor != model.JobID(memberReaders+1) || !page.Members[0].LastLineMissing {
				t.Errorf("through %s after %v: %+v", via, time.Since(begun), page)
			}
		}
	})
}

func TestLastLinesOfPrivateOutputAreOnlyForTheOwner(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitHold)
		c.start(1)
		fetchAs[wire.Batch](n, clientToken, "POST", "/v1/jobs:batch", `{"jobs":[`+submitInside+","+submitInside+`]}`)
		c.runMember(2, secret, 0)
		for token, want := range map[string]string{clientToken: secret, otherToken: "", adminToken: ""} {
			m := fetchAs[wire.ArrayMembers](n, token, "GET", "/v1/arrays/a-2/members?last_line=true", "").Members[0]
			if m.LastLine != want || m.LastLineMissing != (want == "") {
				t.Errorf("%s: %+v", token, m)
			}
		}
	})
}
