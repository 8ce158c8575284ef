package api

import (
	"context"
	"testing"
	"time"

	"rcd/wire"
)

// Storage implements Backend.
func (n *node) Storage(context.Context, []string) map[string]*wire.StorageReport {
	if reports := n.storage.Load(); reports != nil {
		return *reports
	}
	return nil
}

func TestStorageIsUnknownUntilAHostReportsIt(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		get := func() wire.Storage { return fetchAs[wire.Storage](n, viewerToken, "GET", "/v1/storage?host=box", "") }
		unknown := func(state string) wire.Storage {
			return wire.Storage{Hosts: []wire.HostStorage{{Host: "box", State: state}}, Users: []wire.StorageUse{}, Partial: true}
		}
		wantSame(t, get(), unknown(wire.StoragePending))

		usage := []wire.StorageUse{{User: "ann", VolumeBytes: 90, ResultBytes: 2, EnvironmentBytes: 1, UnfetchedBytes: 1, ReclaimableBytes: 1, MeasuredAt: time.Unix(1e9, 0).UTC()}}
		job := wire.DiskJob{JobID: "j-7", User: "bob", Bytes: 8}
		jobs := &wire.DiskJobs{Jobs: 1, Bytes: 8, Largest: []wire.DiskJob{job}}
		disks := []wire.Disk{{
			Mount: "/home", Share: "nas:/home", Holds: []string{wire.HoldsVolumes}, Usage: usage, Partial: true,
			Space:   &wire.DiskSpace{Bytes: 100, FreeBytes: 1, Low: true, LowInodes: true, Full: true},
			Cleanup: &wire.DiskCleanup{FreeBytes: 1, ReserveBytes: 10, Stalled: true, AtRisk: jobs, Protected: jobs, Largest: &job, Outside: true, InVolumes: true},
		}}
		n.storage.Store(&map[string]*wire.StorageReport{"box": {Disks: disks}})
		wantSame(t, get(), wire.Storage{Hosts: []wire.HostStorage{{Host: "box", State: wire.StorageReported, Disks: disks}}, Users: usage, Partial: true})
		n.refuses(wire.CodeNotFound, "GET", "/v1/storage?host=far", viewerToken, "")
	})
}

// DiskWarning implements Backend.
func (n *node) DiskWarning(user string) string {
	return map[string]string{"hoarder": "the disk is nearly full"}[user]
}

func TestOnlyTheLargestUserIsWarnedAtSubmission(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		for _, user := range []string{"hoarder", "bob"} {
			body := `{"submitter":"` + user + `","device_id":"box:gpu1","command":["true"]}`
			wantSame(t, fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs", body).DiskWarning, n.DiskWarning(user))
			body = `{"job":` + body + `,"each":[{"name":"seed","values":["1","2"]}]}`
			wantSame(t, fetchAs[wire.Array](n, clientToken, "POST", "/v1/arrays", body).DiskWarning, n.DiskWarning(user))
		}
	})
}

func TestAHostThatRefusesFilesIsPartOfItsDiskAlarm(t *testing.T) {
	alarm := []wire.Problem{{Code: wire.AlarmHostDisk, Hosts: "box"}}
	files, containers := wire.Inability{Ability: "files"}, wire.Inability{Ability: "containers"}
	if !hasDiskAlarm("box", files, alarm) || hasDiskAlarm("far", files, alarm) || hasDiskAlarm("box", containers, alarm) {
		t.Error("want the alarm to cover only the lack of disk space on its own host")
	}
}
