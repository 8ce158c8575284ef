package webhook

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"rcd/fsm/command"
)

// delivered returns the texts that a receiver accepts after it fails the first request.
func delivered(t *testing.T, table *webhookTable, to Receiver) (texts []string) {
	failed := false
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !failed {
			failed = true
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		var body struct {
			Text, Type  string
			Attachments []struct {
				ContentType string
				Content     struct {
					Type string
					Body []struct{ Text string }
				}
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Error(err)
		}
		if !to.Teams {
			texts = append(texts, body.Text)
		}
		for _, a := range body.Attachments {
			if body.Type == "message" && a.ContentType == "application/vnd.microsoft.card.adaptive" && a.Content.Type == "AdaptiveCard" {
				texts = append(texts, a.Content.Body[0].Text)
			}
		}
		w.WriteHeader(http.StatusAccepted)
	}))
	defer server.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	sender := New(slog.New(slog.DiscardHandler), time.Nanosecond)
	to.URL = server.URL + to.URL
	sender.Configure(to)
	sender.send(ctx, table.machine.View, func(uint64) error { cancel(); return nil }, func(time.Duration, error) {}, nil)
	return texts
}

func TestChatsReceiveOneMessagePerHostAndProgramsEveryEvent(t *testing.T) {
	table := newWebhookTable(t)
	hour := time.Hour.Milliseconds()
	table.apply(time.Hour, &command.Sweep{EpochMS: hour, Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: hour, DetachedMS: hour}}})
	table.register("proof")
	table.apply(0, &command.DeviceFault{Device: "box:gpu0", Instance: "proof", Detail: "driver"},
		&command.DeviceFault{Device: "box:gpu0", Instance: "proof", Detail: "ECC"},
		&command.DeviceFault{Device: "box:gpu1", Instance: "proof", Detail: "driver"})
	for name, to := range map[string]Receiver{"Mattermost": {URL: mattermost}, "text": {TextOnly: true}, "Teams": {Teams: true}} {
		table.want(name, delivered(t, table, to),
			"host box is unreachable: 2 devices (gpu0, gpu1) are out of service. Details: rc status",
			"host box: 2 devices (gpu0, gpu1) returned to service after worker_lost. Details: rc status",
			"host box: 2 devices (gpu0, gpu1) are out of service: driver. Details: rc status",
			"box:gpu0 is out of service: ECC. Details: rc describe box:gpu0")
	}
	if got := delivered(t, table, Receiver{}); len(got) != 7 {
		t.Errorf("a program received %q, want 7 events", got)
	}
}

func TestTeamsReceivesACardWithoutSlackEscapes(t *testing.T) {
	table := newWebhookTable(t)
	table.apply(0, fault("gpu0", "hot & > 90"))
	table.want("the card", delivered(t, table, Receiver{Teams: true}), "box:gpu0 is out of service: hot & > 90. Details: rc describe box:gpu0")
}
