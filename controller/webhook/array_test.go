package webhook

import (
	"testing"

	"rcd/model"
)

func TestANotificationAboutAnArrayNamesTheArray(t *testing.T) {
	template := &model.Template{
		Spec: model.JobSpec{Submitter: "ann", Notify: []string{"ann"}, Command: []string{"train", "{lr}"}},
		Each: []model.Axis{{Name: "lr", Values: []string{"1", "2"}}},
	}
	job := &model.Job{Number: 8, Array: 7, JobSpec: template.Spec, Template: template, Combination: 1, State: model.JobSucceeded}
	for want, row := range map[string]model.Webhook{
		"@ann array a-7 (train {lr}) has ended: 1 succeeded, 1 failed. Details: rc describe a-7": {Kind: model.WebhookJobEnded, Reason: "1 succeeded, 1 failed"},
		"@ann array a-7 (train {lr}) has started: waited 5s. Details: rc describe a-7":           {Kind: model.WebhookJobStarted, Reason: "waited 5s"},
	} {
		row.Job, row.Array = 8, 7
		if body := bodyOf(&row, job); body.Text != want || body.Array != "a-7" || body.Job != "j-8" || body.Code != "" {
			t.Errorf("body %+v, want the text %q", body, want)
		}
	}
	idle := &model.Webhook{Kind: model.WebhookJobIdle, Job: 8}
	if body := bodyOf(idle, job); subjectOf(idle, &body, job) != "job j-8 (train 2)" {
		t.Errorf("text %q", body.Text)
	}
}
