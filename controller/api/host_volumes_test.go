package api

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/files/volumedir"
	"rcd/model"
	"rcd/wire"
)

const (
	listVolumesRoute  = "POST /v1/volumes:list"
	deleteVolumeRoute = "POST /v1/hosts/{id}/volumes/delete"
	deleteVolumePath  = "/v1/hosts/box/volumes/delete"
	auditClearRoute   = "POST /v1/hosts/{id}/volumes/audit"
	auditClearPath    = "/v1/hosts/box/volumes/audit"
	annsVolume        = "rc-volumes/ann/yolo/out"
)

func deletionOf(dir string) string {
	return `{"submitter":"ann","account":"jobs","dir":"` + dir + `"}`
}

func clearingOf(path string) string {
	return `{"submitter":"ann","dir":"` + annsVolume + `","path":"` + path + `"}`
}

// serveVolumes simulates an agent that is asked to list or delete volumes. It echoes the request in
// the listing's Message for tests to check.
func serveVolumes(conn net.Conn, order wire.VolumesOrder) {
	if order.DeleteDir != "" {
		outcome := wire.VolumeDeletion{State: wire.DeletionDone}
		switch strings.TrimPrefix(order.DeleteDir, annsVolume) {
		case "-refused":
			outcome = wire.VolumeDeletion{State: wire.DeletionFailed, Refused: true}
		case "-failed":
			outcome.State = wire.DeletionFailed
		case "-absent":
			outcome.State = wire.DeletionNothing
		case "-unanswered":
			_ = conn.Close()
			return
		}
		_ = wire.WriteFrame(conn, wire.VolumesFrame(wire.VolumesReply{Deletion: outcome}))
		return
	}
	at := time.Unix(1e9, 0)
	volume := wire.StoredVolume{
		Dir: annsVolume, VolumeDir: annsVolume, State: wire.VolumeLive, Owner: "ann", Project: "yolo", Account: "jobs", LastUsedAt: at,
		Size: &wire.VolumeSize{Files: 1, Bytes: 2, DiskBytes: 4096, Partial: true, MeasuredAt: at}, Chosen: true, Disk: "8:1", Inode: "7",
	}
	for _, listing := range []wire.HostVolumes{
		{Volumes: []wire.StoredVolume{volume}},
		{State: wire.InventoryPartial, Message: fmt.Sprint(order), Disks: []wire.VolumeDisk{{ID: "8:1", Bytes: 100, FreeBytes: 1, Low: true}}},
	} {
		_ = wire.WriteFrame(conn, wire.VolumesFrame(wire.VolumesReply{Listing: listing})) // the test checks the response
	}
}

func withVolumes(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelVolumes})
		c.must(&command.FeatureRaise{Level: command.LevelVolumes})
		c.protocol = wire.AgentProtocol
		c.register()
		c.token("rc_ann", "ann", model.RoleClient, 0)
		c.token("rc_bob", "bob", model.RoleClient, 0)
		f(t, c, n)
	})
}

func (n *node) volumes(token, body string) wire.HostVolumes {
	n.cluster.t.Helper()
	return fetchAs[wire.VolumeInventory](n, token, "POST", "/v1/volumes:list", body).Hosts[0]
}

func TestOnlyAdministratorsReachTheVolumesOfOthers(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		wantSame(t, n.volumes("rc_bob", `{"submitter":"ann"}`).Message, fmt.Sprint(wire.VolumesOrder{Submitter: "bob", Identity: "user=bob", Account: "bob"}))
		if claimed := n.volumes(clientToken, `{"submitter":"ann"}`).Message; strings.Count(claimed, "ann") != 1 {
			t.Errorf("a claimed name selects an account: %s", claimed)
		}
		n.refuses(wire.CodeForbidden, "POST", "/v1/volumes:list", "rc_bob", `{"all_users":true}`)
		n.refuses(wire.CodeBadRequest, "POST", "/v1/volumes:list", clientToken, "")
		n.refuses(wire.CodeForbidden, "POST", deleteVolumePath, "rc_bob", deletionOf(annsVolume))
		for _, dir := range []string{"rc-volumes/ann/yolo", "rc-volumes/ann/../bob", "rc-volumes/ann/yolo/.out.rc", "/home/ann/a/b"} {
			n.refuses(wire.CodeBadRequest, "POST", deleteVolumePath, "rc_ann", deletionOf(dir))
		}

		c.must(&command.GroupSet{Name: "vision", SetHosts: true, Hosts: []string{"box"}, SetGuests: true, NoGuests: true})
		wantSame(t, n.volumes(clientToken, `{"submitter":"ann"}`).State, wire.InventoryDenied)
		n.refuses(wire.CodeForbidden, "POST", deleteVolumePath, clientToken, deletionOf(annsVolume))
		wantSame(t, len(n.volumes(adminToken, `{"all_users":true}`).Volumes), 1)
	})
}

func TestANameChosenAtSignInSelectsNoAccount(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.IssuerSet{Issuer: model.Issuer{Name: "staff", URL: "https://id.test", Client: "rc", NameClaim: "name", Require: []string{"groups=gpu"}}})
		n.signIn("rc_zoe", "1 zoe", "")
		wantSame(t, n.volumes("rc_zoe", "").Message, fmt.Sprint(wire.VolumesOrder{Submitter: "zoe", Identity: "user=zoe"}))
	})
}

func TestClearingAVolumeIsAuditedAsADeletion(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		c.auditActions()
		n.wants(204, "POST", auditClearPath, "rc_ann", clearingOf("."))
		// Nothing is recorded below LevelClearings, because that level would show the record
		// as the deletion of the whole volume.
		wantSame(t, n.auditedAs("volume.delete"), "")

		c.must(&command.MemberPut{ID: "c1", Supports: fsm.LevelClearings})
		c.must(&command.FeatureRaise{Level: fsm.LevelClearings})
		n.refuses(wire.CodeForbidden, "POST", auditClearPath, "rc_bob", clearingOf("run7"))
		n.refuses(wire.CodeBadRequest, "POST", auditClearPath, "rc_ann", clearingOf("../data"))
		n.refuses(wire.CodeNotFound, "POST", "/v1/hosts/far/volumes/audit", "rc_ann", clearingOf("run7"))
		n.wants(204, "POST", auditClearPath, "rc_ann", clearingOf("run7"))
		wantSame(t, n.auditedAs("volume.delete"), `ann: attempt to delete files in a volume on host box: "`+annsVolume+`/run7"`)

		n.wants(204, "POST", auditClearPath, adminToken, clearingOf("run8"))
		for _, record := range auth.Table(n.config.Access).AuditRecords() {
			if command.KindOf(record.Command) == command.KindVolumeDelete {
				t.Error("clearing many paths can displace the records of tokens and settings")
			}
		}
		c.must(&command.GroupSet{Name: "vision", SetHosts: true, Hosts: []string{"box"}, SetGuests: true, NoGuests: true})
		n.refuses(wire.CodeForbidden, "POST", auditClearPath, clientToken, clearingOf("run7"))
	})
}

func TestTheOwnerOfAVolumeLearnsOfEveryJobThatMountsIt(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		mounting := func(dir string) string {
			return strings.Replace(submitBundle, "{", `{"volumes":[{"path":"data","hosts":["box"],"dir":"`+dir+`"}],`, 1)
		}
		uses := func(token, query string) (all []string) {
			for _, u := range fetchAs[wire.VolumeUses](n, token, "GET", "/v1/volumes:uses?"+query, "").Uses {
				all = append(all, fmt.Sprint(u.Job, u.Service, " ", u.Owner, " ", u.State, " ", u.Hosts, u.ForService))
			}
			return all
		}
		n.submit(mounting("/home/ann/" + annsVolume + "/run7"))
		n.submit(mounting(annsVolume + "2"))
		n.submit(mounting("/scratch/runs"))
		want := []string{"j-1 ann@box queued [box]"}
		wantSame(t, uses("rc_ann", "dir="+annsVolume+"&hosts=shares-home"), want)
		wantSame(t, uses(adminToken, "dir="+annsVolume), want)

		// Nobody else can find out which directories a job mounts.
		wantSame(t, len(uses("rc_bob", "submitter=ann&dir="+annsVolume)), 0)
		wantSame(t, len(uses("rc_ann", "dir=/scratch")), 0)
		wantSame(t, uses(clientToken, "dir=/scratch&hosts=far,box"), []string{"j-3 ann@box queued [box]"})
		wantSame(t, len(uses(clientToken, "dir=/scratch&hosts=far")), 0)
		n.refuses(wire.CodeBadRequest, "GET", "/v1/volumes:uses", "rc_ann", "")

		n.wants(200, "PUT", "/v1/services/qwen", clientToken, serviceWith(mounting("rc-volumes/ann")))
		wantSame(t, uses("rc_ann", "dir="+annsVolume), []string{"qwen ann@box starting [box]", want[0], "j-4 ann@box queued [box]qwen"})

		// A client whose token has no name can claim to be any submitter. A host that is closed to
		// guests does not accept such a claim.
		wantSame(t, len(uses(otherToken, "submitter=ann&dir="+annsVolume)), 3)
		c.must(&command.GroupSet{Name: "vision", SetHosts: true, Hosts: []string{"box"}, SetGuests: true, NoGuests: true})
		wantSame(t, len(uses(otherToken, "submitter=ann&dir="+annsVolume)), 0)
	})
}

func TestAUseSaysWhetherItsJobHasReadTheVolume(t *testing.T) {
	for want, j := range map[string]model.Job{
		"running [box]":      {State: model.JobRunning, Host: "box", Attempt: 1},
		"requeued [box far]": {State: model.JobQueued, Attempt: 1},
		"queued [box far]":   {State: model.JobQueued},
	} {
		use := useByJob(&j, model.Volume{Hosts: []string{"box", "far"}})
		wantSame(t, fmt.Sprint(use.State, " ", use.Hosts), want)
	}
}

// A job that retries its host during a sync must not make that sync fail or ask for confirmation.
func TestAJobThatWaitsForASyncOnItsHostCountsAsQueued(t *testing.T) {
	j := model.Job{State: model.JobAssigned, Host: "box", Attempt: 1, Refusals: 1}
	wantSame(t, useByJob(&j, model.Volume{}).State, wire.UseQueued)
}

func TestAHostThatCannotListItsVolumesIsNotEmpty(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		states := func() []string {
			deletion := fetchAs[wire.VolumeDeletion](n, "rc_ann", "POST", deleteVolumePath, deletionOf(annsVolume))
			return []string{n.volumes("rc_ann", `{"host":"box"}`).State, deletion.State}
		}
		wantSame(t, states(), []string{wire.InventoryPartial, wire.DeletionDone})
		c.nodes["c1"].detached.Store(true)
		wantSame(t, states(), []string{wire.InventoryHostAway, wire.DeletionHostAway})
		n.refuses(wire.CodeNotFound, "POST", "/v1/volumes:list", "rc_ann", `{"host":"far"}`)
		n.refuses(wire.CodeNotFound, "POST", "/v1/hosts/far/volumes/delete", "rc_ann", deletionOf(annsVolume))
	})
}

func TestAVolumeInUseIsNotDeleted(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		job := strings.Replace(submitBundle, "{", `{"volumes":[{"path":"out","hosts":["box"],"dir":"`+annsVolume+`"}],`, 1)
		inUse := func(want wire.VolumeUser) {
			t.Helper()
			wantSame(t, n.volumes("rc_ann", "").Volumes[0].UsedBy[0], want)
			n.refuses(wire.CodeVolumeInUse, "POST", deleteVolumePath, "rc_ann", deletionOf(annsVolume))
			n.refuses(wire.CodeVolumeInUse, "POST", deleteVolumePath, adminToken, deletionOf(annsVolume))
		}
		n.submit(job) // another user's job must also prevent the deletion
		inUse(wire.VolumeUser{Job: "j-1", Owner: "ann@box"})
		c.runMember(1, "", 0)
		n.wants(200, "POST", deleteVolumePath, "rc_ann", deletionOf(annsVolume))

		n.wants(200, "PUT", "/v1/services/qwen", clientToken, serviceWith(job))
		n.wants(200, "POST", "/v1/services/qwen/stop", clientToken, `{"submitter":"ann@box"}`)
		inUse(wire.VolumeUser{Service: "qwen", Owner: "ann@box"})
	})
}

func TestWhichReferencesPreventADeletion(t *testing.T) {
	const retired = "rc-volumes/ann/yolo/.out.retired-20270101T000000Z"
	for _, c := range []struct {
		deleted, host, dir string
		used               bool
	}{
		{annsVolume, "far", annsVolume, true}, // the hosts may share a home directory
		{annsVolume, "box", annsVolume + "/run7", true},
		{annsVolume, "box", "/large/ann/yolo/out", true},
		{annsVolume, "box", "rc-volumes/ann/yolo", true},
		{annsVolume, "box", "/home/jobs/rc-volumes/ann", true},
		{annsVolume, "box", annsVolume + "2", false},
		{annsVolume, "box", "rc-volumes/joann/yolo/out", false},
		{retired, "box", annsVolume, true},
		{retired, "far", annsVolume, false},
		{retired, "far", retired, true},
	} {
		stored, _ := volumedir.ParseStored(c.deleted)
		references := volumeReferences{c.dir: {{volume: model.Volume{Hosts: []string{c.host}, Dir: c.dir}}}}
		if users := references.usersOf(stored, "box"); (len(users) > 0) != c.used {
			t.Errorf("%+v: got %v", c, users)
		}
	}
}

func TestJobsRevealTheVolumesThatAHostCannotList(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		const deleted = "rc-volumes/ann/yolo/old"
		n.submit(strings.Replace(submitBundle, "{", `{"volumes":[{"path":"out","hosts":["box"],"dir":"`+annsVolume+`"},
			{"path":"old","hosts":["box"],"dir":"`+deleted+`"},{"path":"runs","dir":"/scratch/runs"},{"path":"data","dir":"/nfs/data","mode":"ro"}],`, 1))
		c.runMember(1, "", 0)
		n.wants(200, "PUT", "/v1/services/qwen", clientToken, serviceWith(strings.Replace(submitBundle, "{", `{"volumes":[{"path":"m","hosts":["box"],"dir":"/models"}],`, 1)))
		recorded := func() (all []string) {
			for _, r := range n.volumes(adminToken, `{"all_users":true}`).Recorded {
				all = append(all, fmt.Sprintf("%s %s%s %t", r.Dir, r.UsedBy.Job, r.UsedBy.Service, r.AnyHost))
			}
			return all
		}
		outside := []string{"/models qwen false", "/scratch/runs j-1 true"}
		wantSame(t, recorded(), append(outside, deleted+" j-1 false"))
		c.nodes["c1"].detached.Store(true)
		wantSame(t, recorded(), append(outside, deleted+" j-1 false", annsVolume+" j-1 false"))
		wantSame(t, len(n.volumes("rc_bob", "").Recorded), 0)

		complete := &wire.HostVolumes{State: wire.InventoryComplete}
		wantSame(t, unlisted([]wire.RecordedVolume{{Dir: deleted}, {Dir: "/models"}}, complete), []wire.RecordedVolume{{Dir: "/models"}})
	})
}

func TestADeletionIsAuditedAsAnAttemptWhateverItsOutcome(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		c.auditActions()
		for _, suffix := range []string{"-done", "-failed", "-unanswered", "-refused", "-absent", "-away"} {
			c.nodes["c1"].detached.Store(suffix == "-away")
			n.wants(200, "POST", deleteVolumePath, "rc_ann", deletionOf(annsVolume+suffix))
			if got := n.auditedAs("volume.delete"); !strings.Contains(got, "attempt to delete volume "+annsVolume+suffix) {
				t.Errorf("%s is missing from the audit log:\n%s", suffix, got)
			}
		}
	})
}
