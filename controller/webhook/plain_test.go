package webhook

import (
	"testing"

	"rcd/model"
)

func TestChatMarkupInUserTextIsEscaped(t *testing.T) {
	for text, want := range map[string]string{
		"train_a.py my_data/*.pt ~/x a || b": "train_a.py my_data/*.pt ~/x a || b",
		"a\n# b\x1b\u202e":                   `a # b\x1b\u202e`,
		"```x *b* ~~c~~ ||d|| _e_":           "ˋˋˋx ∗b∗ ∼∼c∼∼ ∣∣d∣∣ ˍeˍ",
		"<!here> @all [a](b)":                "&lt;!here&gt; @\u200ball [a]\u200b(b)",
	} {
		if got := plainText(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
	if got := mention("a\nb\u202e"); got != `a b\u202e` {
		t.Errorf("mention %q", got)
	}
}

func TestOnlyTheTextOfAWebhookIsEscaped(t *testing.T) {
	const reason = "x\nforged\u202e"
	row := &model.Webhook{Kind: model.WebhookDeviceUnhealthy, Device: "box:gpu0", Reason: reason}
	body := bodyOf(row, nil)
	if want := `box:gpu0 is out of service: x forged\u202e. Details: rc describe box:gpu0`; body.Text != want || body.Reason != reason {
		t.Errorf("text %q, reason %q", body.Text, body.Reason)
	}
}
