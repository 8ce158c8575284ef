package api

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/wire"
)

// upload sends the lease table in a backup and returns the body of the restore.
func (n *node) upload(backup, cluster string) string {
	n.cluster.t.Helper()
	in := bufio.NewReader(strings.NewReader(backup))
	header, err := fsm.ReadBackupHeader(in)
	if err != nil || header.Cluster != "cluster-1" || header.Secret != clusterSecret {
		n.cluster.t.Fatalf("%+v, %v", header, err)
	}
	data, err := io.ReadAll(in)
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	parts := 0
	for part := range slices.Chunk(data, len(data)/2+1) {
		body := fmt.Sprintf(`{"upload":"u","number":%d,"data":%q}`, parts, base64.StdEncoding.EncodeToString(part))
		if resp, raw := n.do("POST", "/v1/backup/parts", adminToken, body); resp.StatusCode != 200 {
			n.cluster.t.Fatalf("%d %s", resp.StatusCode, raw)
		}
		parts++
	}
	return fmt.Sprintf(`{"upload":"u","parts":%d,"cluster_id":%q}`, parts, cluster)
}

// TestABackupIsDownloadedAndRestored: through a follower. The audit contains the restore, but not its
// parts.
func TestABackupIsDownloadedAndRestored(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.must(&command.QuotaSet{User: "ann", Devices: 3})
		resp, backup := n.do("GET", "/v1/backup", adminToken, "")
		if resp.StatusCode != 200 || resp.Header.Get(wire.HeaderIndex) == "" {
			t.Fatalf("%d %v", resp.StatusCode, resp.Header)
		}
		c.must(&command.QuotaSet{User: "ann", Off: true})
		resp, raw := n.do("POST", "/v1/backup/restore", adminToken, n.upload(backup, "cluster-1"))
		if resp.StatusCode != 200 || raw != "{\"generation\":2}\n" {
			t.Fatalf("%d %s", resp.StatusCode, raw)
		}
		if devices, _ := c.machine.View().Quota("ann"); devices != 3 {
			t.Errorf("the quota is %d", devices)
		}
		changes := n.audits("").Changes
		if last := changes[len(changes)-1]; len(changes) != 1 || last.Action != "backup.restore" || last.Decision != "accepted" {
			t.Errorf("%+v", changes)
		}
		if _, log := n.do("GET", "/v1/raft/log?kind=backup.restore", adminToken, ""); !strings.Contains(log, "the cluster state was replaced: a backup was restored") {
			t.Errorf("the log is %s", log)
		}

		misspelled := strings.Replace(n.upload(backup, "cluster-1"), "{", `{"lots":true,`, 1)
		if resp, raw := n.do("POST", "/v1/backup/restore", adminToken, misspelled); resp.StatusCode != 200 || !strings.Contains(raw, `"warnings":["unknown field \"lots`) {
			t.Errorf("%d %s", resp.StatusCode, raw)
		}

		// The backup of another cluster needs a confirmation, all controllers, and an empty cluster.
		body := n.upload(backup, "cluster-0")
		resp, raw = n.do("POST", "/v1/backup/restore", adminToken, body)
		wantError(t, resp, raw, 409, "restore_refused")
		body = strings.Replace(body, "{", `{"lost":true,`, 1)
		resp, raw = n.do("POST", "/v1/backup/restore", adminToken, body)
		wantError(t, resp, raw, 409, "restore_refused") // before any controller changes its CA
		if !strings.Contains(raw, "already has hosts") {
			t.Error(raw)
		}
		c.advance(time.Hour)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: 3_600_000, DetachedMS: 3_600_000}}})
		c.must(&command.DeviceRetire{Host: "box"})
		// A new cluster does not have the feature level of the backup yet.
		start := time.Now()
		go func() {
			time.Sleep(2 * time.Second)
			c.must(&command.MemberPut{ID: "c1", Supports: 2})
			c.must(&command.FeatureRaise{Level: 2, Members: []string{"c1"}})
		}()
		resp, raw = n.do("POST", "/v1/backup/restore", adminToken, body)
		wantError(t, resp, raw, 409, "member_silent")
		if took := time.Since(start); took < 2*time.Second || took > 5*time.Second {
			t.Errorf("restored after %v", took)
		}
		resp, raw = n.do("POST", "/v1/backup/parts", adminToken, `{"upload":"other","number":1,"data":"AA=="}`)
		wantError(t, resp, raw, 409, "restore_refused")
		resp, raw = n.do("POST", "/v1/backup/parts", adminToken, `{"data":"?"}`)
		wantError(t, resp, raw, 400, "bad_request")
	})
}
