package api

import (
	"testing"

	"rcd/wire"
)

func TestAKnownIdempotencyKeyReturnsItsJobDespiteInvalidOptions(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		const noCommand = `{"submitter":"ann","device_id":"box:gpu1","idempotency_key":"k"`
		n.ask("POST", "/v1/jobs", noCommand+`}`, 400)
		first := decode[wire.Job](t, n.ask("POST", "/v1/jobs", noCommand+`,"command":["true"]}`, 201))
		if again := decode[wire.Job](t, n.ask("POST", "/v1/jobs", noCommand+`}`, 201)); again.ID != first.ID {
			t.Errorf("got %s, want %s", again.ID, first.ID)
		}
	})
}
