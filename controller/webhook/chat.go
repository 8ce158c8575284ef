package webhook

import (
	"net/url"
	"regexp"
	"strings"

	"rcd/model"
)

// mattermostPath matches a Mattermost incoming webhook, whose path ends in a 26-character key.
var mattermostPath = regexp.MustCompile(`/hooks/[a-z0-9]{26}$`)

// isChat reports whether a URL belongs to one of the chat services in docs/reference/webhooks.md.
// Any other receiver may be a program that relies on a separate event for each device.
func isChat(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	slack := u.Hostname() == "hooks.slack.com"
	discord := strings.HasPrefix(u.Path, "/api/") && strings.Contains(u.Path, "/webhooks/") && strings.HasSuffix(u.Path, "/slack")
	ntfy := u.Query().Has("tpl") && strings.Contains(u.Query().Get("m"), ".text")
	return slack || discord || ntfy || mattermostPath.MatchString(u.Path)
}

// repeatsRack reports whether w is about a single device in a rack for which there is also a
// rack-wide webhook. Chat services receive only the rack-wide message.
func repeatsRack(w *model.Webhook) bool { return w.Rack != "" && w.Device != "" }
