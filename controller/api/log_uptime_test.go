package api

import (
	"testing"

	"rcd/fsm/command"
)

func TestTheDefaultLogOmitsUptimeRecordsButNotClockChanges(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		c.must(&command.MemberPut{ID: "c1", Incarnation: "i", Supports: command.LevelClockSet})
		c.must(&command.FeatureRaise{Level: command.LevelClockSet, Members: []string{"c1"}})
		c.must(&command.ClockSet{WallMS: 1000})
		c.must(&command.ClockSet{})
		got, _ := n.newestTexts("n=1&transfers=false")
		wantSame(t, got, []string{"the leader set the time to 1970-01-01T00:00:01Z"})
		got, _ = n.newestTexts("n=1")
		wantSame(t, got, []string{"the leader recorded its uptime [routine]"})
	})
}
