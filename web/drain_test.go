package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestTheDrainFormNamesTheVolumesOfTheHost(t *testing.T) {
	api := &fakeAPI{bodies: busyNode()}
	api.bodies["/v1/volumes:list"] = wire.VolumeInventory{Hosts: []wire.HostVolumes{{
		Host: "node", State: wire.InventoryPartial, Message: "a home is unreadable",
		Volumes:  []wire.StoredVolume{{Owner: "ann", Dir: "rc-volumes/ann/yolo/runs", Size: &wire.VolumeSize{Bytes: 900}}},
		Recorded: []wire.RecordedVolume{{Owner: "bob", Dir: "/data/out"}, {Owner: "eve", Dir: "/shared", AnyHost: true}},
	}}}
	b := open(t, api, false)
	if _, page := b.get("/hosts/node"); strings.Contains(page, `action="/hosts/node/drain"`) {
		t.Error("the host's page drains without showing the volumes")
	}
	_, page := b.get("/hosts/node/drain")
	for _, want := range []string{"ann's <code>rc-volumes/ann/yolo/runs", "900 B", "bob's <code>/data/out", "a home is unreadable", `action="/hosts/node/drain"`} {
		if !strings.Contains(page, want) {
			t.Errorf("the form lacks %q:\n%s", want, page)
		}
	}
	if strings.Contains(page, "/shared") || len(api.posted) > 0 {
		t.Errorf("the form names a volume on shared storage, or has sent %q", api.posted)
	}
}
