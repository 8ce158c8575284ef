package api

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestAnEventNamesAServiceWithItsState(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.protocol = wire.AgentProtocol
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServices})
		c.must(&command.FeatureRaise{Level: command.LevelServices})
		c.register()
		events := c.nodes["c2"].listen("?kinds=cluster")
		defer events.close()
		c.must(&command.ServiceSet{Spec: model.JobSpec{Submitter: "ann", Pinned: "box:gpu1", Command: []string{"serve"}, Serves: &model.Serves{Service: "qwen"}}})
		if e := events.next(); e.Event != "service.state" || string(e.Payload) != `{"term":1,"host":"box","reason":"starting","service":"qwen"}` {
			t.Errorf("got %s with %s", e.Event, e.Payload)
		}
	})
}
