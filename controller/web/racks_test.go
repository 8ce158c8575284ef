package web

import (
	"regexp"
	"testing"

	"rcd/wire"
)

func TestPagesGroupHostsByRack(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/hosts"] = []wire.Host{{Name: "a"}, {Name: "b", Rack: "r2", State: wire.HostUnreachable}, {Name: "c", Rack: "r1"}, {Name: "d", Rack: "r2"}}
	bodies["/v1/timeline"] = wire.Timeline{Devices: []wire.DeviceTimeline{{DeviceID: "a:gpu0"}, {DeviceID: "b:gpu0", Rack: "r2"}, {DeviceID: "c:gpu0", Rack: "r1"}}}
	bodies["/v1/status"] = wire.Status{Problems: []wire.Problem{{Code: wire.ProblemRackSilent, Headline: "rack r2 is unreachable", Message: "silent", Rack: "r2"}, {Message: "a part", PartOf: "r2"}}}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for path, want := range map[string]string{
		"/?back=12h": `href="/devices#rack-r2">Rack r2 is unreachable<.*silent.*>rack r1<.*/hosts/c.*>rack r2<.*/hosts/b.*>no rack<.*/hosts/a`,
		"/devices":   `id="rack-r1".*/hosts/c.*id="rack-r2".*2 hosts.*1 unreachable.*/hosts/b.*/hosts/d.*No rack.*/hosts/a`,
		"/hosts/b":   `<dt>Rack</dt>.*>r2<`,
	} {
		if _, page := b.get(path); !regexp.MustCompile("(?s)" + want).MatchString(page) {
			t.Errorf("%s does not match %s:\n%s", path, want, page)
		}
	}
	if _, page := b.get("/"); regexp.MustCompile("a part").MatchString(page) {
		t.Error("a part of the problem of a rack is shown by itself")
	}
	if _, page := open(t, &fakeAPI{bodies: lab(2, 1, 1)}, false).get("/devices"); regexp.MustCompile(`(?i)\brack\b`).MatchString(page) {
		t.Errorf("a cluster without racks shows one:\n%s", page)
	}
}
