package api

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestAPausedUserLearnsWhyFromTheStatusAndFromNoWait(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.retainLastCopies()
		var labels []model.KV
		for key, value := range model.PausedUsersLabels([]string{"ann@box"}) {
			labels = append(labels, model.KV{Key: key, Value: value})
		}
		c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Source: model.Detected, Sets: []model.DeviceLabels{
			{Name: "gpu0", Labels: labels}, {Name: "gpu1", Labels: labels},
		}})
		n.shows("/v1/status", wire.ProblemUserPaused, "rc files --unfetched")

		const job = `{"submitter":"ann@box","device_id":"box:gpu1","command":["train"],"results":["model"],"no_wait":true}`
		refused := decode[wire.Error](t, n.wants(409, "POST", "/v1/jobs", clientToken, job))
		wantSame(t, []any{refused.Code, refused.UserPaused}, []any{wire.CodeNoDevice, true})
	})
}
