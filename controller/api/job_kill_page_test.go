package api

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestAPageKillsOnlyItsCallersJobsAndCanBeRepeated(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(arrayOf(submitMember))
		n.submit(strings.Replace(submitTrue, "ann@box", "bob", 1))
		c.runMember(1, "", 0)
		const page = `{"submitter":"ann@box","reason":"diverged","jobs":["j-1","j-3","j-4","j-5","j-99"]}`
		for range 2 {
			got := fetchAs[wire.KillPageResult](n, clientToken, "POST", "/v1/jobs:kill", page, "Idempotency-Key", "mine").Refused
			if len(got) != 3 || got["j-1"].Error.Code != "not_cancellable" || got["j-5"].Status != 403 || got["j-99"].Status != 404 {
				t.Errorf("refused %+v, want j-1 as ended, j-5 as another user's and j-99 as unknown", got)
			}
		}
		members := n.members("a-1", "result=cancelled").Members
		if len(members) != 2 || members[0].JobID != "j-3" || !strings.Contains(members[1].Message, "diverged") {
			t.Errorf("cancelled %+v, want j-3 and j-4 with the reason", members)
		}
		n.ask("POST", "/v1/jobs:kill", `{"jobs":["j-2"`+strings.Repeat(`,"j-2"`, wire.MaxKillPage)+`]}`, 400)
	})
}
