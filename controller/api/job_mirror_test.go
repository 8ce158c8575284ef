package api

import (
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestOnlyTheOwnerSeesThePathOfAProject(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		c.allowScreens()
		const mirror = `{"mirror":{"path":"/home/ann/net","zone":"Asia/Tokyo","utc_offset_seconds":32400,"sources":"ab","outputs":true,"project":"cd"},`
		want := model.Mirror{Path: "/home/ann/net", Zone: "Asia/Tokyo", OffsetS: 32400, Sources: "ab", Outputs: true, Project: "cd"}
		if got := n.submit(strings.Replace(submitBundle, "{", mirror, 1)).Mirror; got == nil || *got != want {
			t.Errorf("the owner gets %+v", got)
		}
		if got := fetchAs[wire.JobView](n, adminToken, "GET", "/v1/jobs/j-1", "").Job.Mirror; got != nil {
			t.Errorf("an administrator gets %+v", got)
		}
	})
}
