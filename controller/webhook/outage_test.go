package webhook

import (
	"testing"
	"time"

	"rcd/fsm/command"
)

func TestOnlyALongOutageIsPostedAndOnlyOnce(t *testing.T) {
	table := newWebhookTable(t)
	elect := func(idle, outage time.Duration, webhooks bool) []string {
		table.term++
		begin := &command.EpochBegin{Node: "c1", WallMS: table.stamp.Add(idle + outage).UnixMilli(), Webhooks: webhooks}
		if idle > 0 {
			begin.LedUntilMS = table.stamp.Add(idle).UnixMilli()
		}
		return table.apply(idle+outage, begin)
	}
	table.apply(0, &command.MemberPut{ID: "c1", Incarnation: "i", Supports: 8}, &command.FeatureRaise{Level: 7, Members: []string{"c1"}})
	table.want("level 7", elect(0, time.Hour, true))
	table.apply(0, &command.FeatureRaise{Level: 8, Members: []string{"c1"}})
	const message = "problem_resolved|||the cluster had no quorum for about 7m and could not start jobs"
	table.want("an idle log and a quick failover", elect(time.Hour, time.Second, true))
	table.want("a short outage", elect(time.Hour, 4*time.Minute, true))
	table.want("a lost quorum", elect(time.Hour, 7*time.Minute, true), message)
	table.want("all controllers down", elect(0, 7*time.Minute, true), message)
	table.want("the next failover", elect(0, time.Second, true))
	table.want("webhooks disabled", elect(0, time.Hour, false))
	table.want("webhooks enabled after an idle log", elect(0, time.Hour, true))
}
