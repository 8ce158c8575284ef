package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/wire"
)

func TestRerunsLinkToTheirOriginalAndReportEarlierRerunsOfFailures(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		repair := func(id, want string, headers ...string) {
			t.Helper()
			got := n.againArray(id, `"failed":true`, headers...)
			if text := got.Array.ID + " " + got.RepairedBy; text != want {
				t.Errorf("%s: the new array and the earlier repair are %q, want %q", id, text, want)
			}
		}
		links := func(id string) string {
			a := decode[wire.Array](t, n.ask("GET", "/v1/arrays/"+id, "", 200))
			return fmt.Sprint(a.Repeats, a.RepeatedBy)
		}
		c.allowResults()
		n.do("POST", "/v1/arrays", clientToken, submitFour)
		c.runAll(1, 0, 1, 0, 1)
		repair("a-1", "a-5 ", "Idempotency-Key", "k")
		repair("a-1", "a-5 ", "Idempotency-Key", "k")
		c.runAll(5, 1, 1)
		repair("a-1", "a-7 ") // a-5 is not reported as an earlier rerun, because all its jobs failed
		c.runAll(7, 0, 1)
		repair("a-7", "a-9 ")
		c.runAll(9, 0)

		n.again("j-2", "")
		repair("a-1", "a-11 a-9")
		if got := links("a-1") + links("a-7"); got != "[a-5 a-7 j-10 a-11]a-1[a-9]" {
			t.Error(got)
		}
		repair("a-1", "a-13 a-11") // a-11 is reported as an earlier rerun, because it has not ended
		if raw := n.ask("GET", "/v1/jobs/j-2", "", 200) + n.ask("GET", "/v1/jobs/j-10", "", 200); !strings.Contains(raw, `"repeated_by":["j-10"]`) || !strings.Contains(raw, `"repeats":"j-2"`) {
			t.Error(raw)
		}
		n.keepFinished(3)
		if got := links("a-7"); got != "a-1[a-9]" {
			t.Errorf("after a-1 was deleted: %s", got)
		}
	})
}

func TestARepeatIsNotRecordedBelowItsFeatureLevel(t *testing.T) {
	withBundle(t, func(t *testing.T, _ *cluster, n *node) {
		n.submit(submitTrue)
		if j := n.again("j-1", ""); j.Repeats != nil {
			t.Errorf("%+v", j.Repeats)
		}
	})
}
