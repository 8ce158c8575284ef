package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestOnlyTheOwnerSeesVolumesAndTheHomePath(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelVolumes})
		c.must(&command.FeatureRaise{Level: command.LevelVolumes})
		c.protocol = model.ProtocolVolumes
		c.register()
		const options = `{"mirror":{"path":"/home/ann/net","home":"/home/ann"},"volume_subdir":"a-7/j-8",
			"volumes":[{"path":"out","hosts":["box"],"dir":"/data/out","mode":"outputs"}],`
		own := n.submit(strings.Replace(submitBundle, "{", options, 1))
		const want = "[out=box:/data/out:outputs] a-7/j-8 /home/ann"
		if got := fmt.Sprintf("%v %s %s", own.Volumes, own.VolumeSubdir, own.Mirror.Home); got != want {
			t.Errorf("the owner sees %q; want %q", got, want)
		}
		other := fetchAs[wire.JobView](n, adminToken, "GET", "/v1/jobs/j-1", "").Job
		if other.Volumes != nil || other.VolumeSubdir != "" || other.Mirror != nil {
			t.Errorf("an administrator sees private paths: %+v", other)
		}
	})
}
