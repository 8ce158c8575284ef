package webhook

import "html"

// teamsMessage wraps a message in the Adaptive Card that a Microsoft Teams workflow expects.
// text contains Slack's escapes, which cards do not need.
func teamsMessage(text string) any {
	type object = map[string]any
	card := object{
		"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
		"type":    "AdaptiveCard",
		"version": "1.2",
		"body":    []object{{"type": "TextBlock", "text": html.UnescapeString(text), "wrap": true}},
	}
	return object{
		"type":        "message",
		"attachments": []object{{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": card}},
	}
}
