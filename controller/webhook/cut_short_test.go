package webhook

import (
	"strings"
	"testing"

	"rcd/model"
)

func TestTheEndOfAJobThatWasCutShortNamesTheRemedy(t *testing.T) {
	job := &model.Job{Number: 7, State: model.JobSucceeded, ExitCode: new(int32), CutShort: true}
	body := bodyOf(&model.Webhook{Kind: model.WebhookJobEnded, Job: 7}, job)
	if !body.CutShort || !strings.Contains(body.Text, "--requeue") {
		t.Errorf("%+v", body)
	}
}
