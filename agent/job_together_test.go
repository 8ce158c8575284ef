package agent

import (
	"slices"
	"testing"

	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

func TestAPreparedRankStartsWithItsSecondOrderOrIsKilled(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]model.EndKind{"started": model.EndExited, "killed": model.EndKilled} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newControl(t)
			startAgent(t, testConfig(dataDir(t), c))
			command := sh(`[ $MASTER_ADDR:$PET_MASTER_PORT = 127.0.0.7:1234 ]`)
			c.want(2, func(s *wire.StartJob) {
				s.Hosts, s.Rank = 2, 1
				s.PrepareOnly = true
			}, command...)
			await.True(t, "the report that the rank is prepared", func() bool {
				contacts := c.hub.Contacts()
				return len(contacts) == 1 && slices.ContainsFunc(contacts[0].Reported, func(r wire.ReportedJob) bool { return r.AwaitsStart })
			})
			if want == model.EndKilled {
				c.kill(2)
			} else {
				c.want(2, func(s *wire.StartJob) {
					s.Hosts, s.Rank = 2, 1
					s.MasterAddress, s.MasterPort = "127.0.0.7", 1234
				}, command...)
			}
			if o := c.outcome(t, 2); o.End != want || (want == model.EndExited && exitOf(o) != 0) {
				t.Errorf("the outcome is %+v, want %s", o, want)
			}
		})
	}
}
