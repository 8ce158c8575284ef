package web

import (
	"encoding/json"
	"strings"
	"testing"

	"rcd/internal/text/textfmt"
	"rcd/wire"
)

func TestNoPageShowsHiddenCharactersOrLinesOfUsers(t *testing.T) {
	const forged = `\nforged\u001b\u202e`
	bodies := lab(2, 2, 8)
	device := bodies["/v1/devices/box0:gpu0/describe"].(wire.Describe)
	device.Sheet = "first\nsecond\u202e"
	bodies["/v1/devices/box0:gpu0/describe"] = device
	for path, body := range bodies {
		raw, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		bodies[path] = json.RawMessage(strings.NewReplacer("train.py", "t"+forged, "XID 79", "X"+forged, "bob", "b"+forged, "ann submitted", "a"+forged).Replace(string(raw)))
	}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for _, path := range []string{"/", "/jobs", "/jobs/j-1", "/devices", "/devices/box0:gpu0", "/hosts/box0", "/users/ann"} {
		_, page := b.get(path)
		if strings.ContainsFunc(page, textfmt.Hidden) || strings.Contains(page, "\nforged") || !strings.Contains(page, ` forged\x1b\u202e`) {
			t.Errorf("%s does not show the text in one line with escapes", path)
		}
	}
	if _, page := b.get("/devices/box0:gpu0"); !strings.Contains(page, "first\nsecond") {
		t.Error("the sheet has lost its lines")
	}
}
