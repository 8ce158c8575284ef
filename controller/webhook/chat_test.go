package webhook

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

var mattermost = "/hooks/" + strings.Repeat("k", 26)

func TestOnlyTheURLsOfChatsCountAsChats(t *testing.T) {
	for address, want := range map[string]bool{
		"https://hooks.slack.com/services/T000/B000/XXXX": true,
		"https://chat.example.com" + mattermost:           true,
		"https://discord.com/api/webhooks/1/key/slack":    true,
		"https://ntfy.sh/TOPIC?tpl=1&m=%7B%7B.text%7D%7D": true,
		"https://alerts.example.com/hooks/rc":             false,
		"https://alerts.example.com/slack":                false,
	} {
		if isChat(address) != want {
			t.Errorf("%s: want %v", address, want)
		}
	}
}

func TestASilentRackIsOneMessageInAChatAndProgramsKeepTheirEvents(t *testing.T) {
	table := newWebhookTable(t)
	table.apply(0, &command.MemberPut{ID: "c1", Incarnation: "i", Supports: 3}, &command.FeatureRaise{Level: 3, Members: []string{"c1"}})
	sweep := &command.Sweep{EpochMS: 400_000}
	for _, host := range []string{"a", "b"} {
		table.apply(0, &command.AgentRegister{
			Host: host, MachineID: host, BootID: "b", Instance: "i",
			Devices: []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: model.RackLabel, Value: "r1"}}}},
		})
		sweep.Silent = append(sweep.Silent, command.AgentSilence{Host: host, Instance: "i", SilenceMS: 400_000})
	}
	table.apply(400*time.Second, sweep)
	rack := "rack_silent r1: rack r1 is unreachable: no contact with 2 of its 2 hosts (a, b)"
	for path, want := range map[string][]string{
		mattermost: {rack},
		"/program": {rack, "worker_lost r1: a:gpu0 is out of service: no contact with its host", "worker_lost r1: b:gpu0 is out of service: no contact with its host"},
	} {
		var got []string
		server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			var body wire.Webhook
			if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
				t.Error(err)
			}
			first, _, _ := strings.Cut(body.Text, ". ")
			got = append(got, fmt.Sprintf("%s %s: %s", body.Event, body.Rack, first))
		}))
		ctx, cancel := context.WithCancel(t.Context())
		sender := New(slog.New(slog.DiscardHandler), 0)
		sender.Configure(Receiver{URL: server.URL + path})
		var deleted uint64
		sender.send(ctx, table.machine.View, func(through uint64) error {
			deleted = through
			cancel()
			return nil
		}, func(time.Duration, error) {}, nil)
		cancel()
		server.Close()
		if !slices.Equal(got, want) || deleted != 3 {
			t.Errorf("%s got %q, and %d webhooks were deleted; want %q and 3", path, got, deleted, want)
		}
	}
}
