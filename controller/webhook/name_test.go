package webhook

import (
	"strings"
	"testing"

	"rcd/model"
)

func TestAWebhookHasTheNameOfItsJobAsPlainText(t *testing.T) {
	job := &model.Job{Number: 7, JobSpec: model.JobSpec{Name: "lr @channel", Submitter: "ann", Command: []string{"true"}}}
	body := bodyOf(&model.Webhook{Kind: model.WebhookJobStarted, Job: job.Number}, job)
	if body.Name != job.Name || !strings.HasPrefix(body.Text, "ann's job j-7 \"lr @\u200bchannel\"") {
		t.Errorf("name %q, text %q", body.Name, body.Text)
	}
}
