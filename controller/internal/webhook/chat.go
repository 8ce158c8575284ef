package webhook

import (
	"net/url"
	"regexp"
	"strings"

	"rcd/model"
)

// mattermostPath matches the path of an incoming webhook of Mattermost, whose keys have 26 characters.
var mattermostPath = regexp.MustCompile(`/hooks/[a-z0-9]{26}$`)

// isChat reports whether a URL is one of the chats in docs/reference/webhooks.md. Any other receiver may be a
// program that relies on an event for each device.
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

// repeatsRack reports whether a webhook is about a device, and another one reports the same for its rack.
func repeatsRack(w *model.Webhook) bool { return w.Rack != "" && w.Device != "" }
