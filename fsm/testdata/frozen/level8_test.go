package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// TestWholeLogsFromLevel8 records logs for the level 8 rules that the release's fsm tests do not
// cover.
func TestWholeLogsFromLevel8(t *testing.T) {
	t.Run("a long outage is reported if the previous leader sent webhooks", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		long := l.m.View().Settings().WriteOffAfterMS
		for _, epoch := range []struct {
			outageMS int64
			webhooks bool
		}{{long, true}, {long - 1, true}, {long, true}, {hourMS, false}, {hourMS, true}} {
			l.term++
			l.ok(&command.EpochBegin{Node: "c1", WallMS: l.m.View().NowMS() + epoch.outageMS, Webhooks: epoch.webhooks})
		}
		l.term++
		ledUntilMS := l.m.View().NowMS() + hourMS
		l.ok(&command.EpochBegin{Node: "c1", WallMS: ledUntilMS, LedUntilMS: ledUntilMS, Webhooks: true})
	})
	t.Run("an issuer has a client secret", func(t *testing.T) {
		l := withIssuer(t)
		issuer := *l.m.View().Issuer("staff")
		for _, issuer.ClientSecret = range []string{"public", ""} {
			l.ok(&command.IssuerSet{Issuer: issuer})
			l.ok(signInOf("zoe", "1"))
		}
		issuer.ClientSecret = "two\nlines"
		l.refused(command.BadRequest, &command.IssuerSet{Issuer: issuer})
	})
	t.Run("only a sign-in can sign out", func(t *testing.T) {
		l := withIssuer(t)
		l.ok(&command.TokenCreate{Hash: secretHash("plain"), Name: "bob", Role: model.RoleClient})
		l.refused(command.NotFound, &command.TokenRevoke{Target: model.TokenID(l.m.View().Token(secretHash("plain")).Number), SignOut: true})
	})
	t.Run("a job and a service mirror the home directory", func(t *testing.T) {
		l := volumeLog(t)
		s := synced()
		s.Mirror = &model.Mirror{Path: "/home/ann/project", Home: "/home/ann"}
		s.Volumes = model.Volumes{{Path: "/data", Hosts: []string{"b", "c"}, Dir: "/nfs/data", Mode: model.VolumeReadOnly}, {Path: "../cache", Dir: "cache"}}
		l.ok(serviceOf("llm", s))
		l.run(l.queued(s))
		l.elsewhere(l.backup(), true)
		s.Mirror = &model.Mirror{Path: "/home/ann/project", Home: "/home/\n"}
		l.refused(command.BadRequest, submit(s))
	})
	t.Run("a mirrored home does not need a new agent", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		s := synced()
		s.Mirror = &model.Mirror{Path: "/home/ann/project", Home: "/home/ann"}
		l.run(l.queued(s))
	})
	t.Run("a kept hold inherits the volumes", func(t *testing.T) {
		l := volumeLog(t)
		s := withVolume(keeping(), "out", "b")
		s.VolumeSubdir = model.MemberSubdir(7, 8)
		hold := l.fail(l.run(l.queued(s)))
		l.repeat(hold, s)
		l.ok(endedAs(hold, model.EndKilled))
	})
	t.Run("a requeued job returns to its volumes", func(t *testing.T) {
		l := volumeLog(t)
		j := l.run(l.queued(withVolume(gpus(1, 0, 0), "out", "b")))
		l.ok(exited(l.displace(j), "i1", 0))
	})
	t.Run("array members are resumed", func(t *testing.T) {
		l := volumeLog(t)
		s := withVolume(selecting("vram"), "out")
		first := l.ok(&command.JobEnqueue{Jobs: []model.JobSpec{s, s}}).Jobs[0]
		l.ok(exited(l.run(first), "i1", 0))
		s.Resume = first.Number
		l.queued(s)
		array := seeds(2)
		array.Jobs[0].Selector, array.Jobs[0].Resume = "vram", first.Number
		array.Jobs[0] = withVolume(array.Jobs[0], "out")
		l.refused(command.BadRequest, array)
	})
	t.Run("unusable volumes are rejected", func(t *testing.T) {
		l := volumeLog(t)
		l.refused(command.NoMatchingDevice, submit(withVolume(selecting("vram"), "out", "unknown")))
		l.refused(command.NoMatchingDevice, submit(withVolume(selecting("vram>=800G"), "out", "a")))
		for _, change := range []func(*model.JobSpec){
			func(s *model.JobSpec) { s.Bundle = nil },
			func(s *model.JobSpec) { s.Results = []string{"out/best"} },
			func(s *model.JobSpec) { s.VolumeSubdir = "../other" },
			func(s *model.JobSpec) { *s = withVolume(*s, "out/nested") },
			func(s *model.JobSpec) { *s = withVolume(*s, "data", "b") },
			func(s *model.JobSpec) { s.Volumes[0].Path = "." },
			func(s *model.JobSpec) { s.Volumes[0].Path = ".git/hooks" },
			func(s *model.JobSpec) { s.Volumes[0].Path = "/out" },
			func(s *model.JobSpec) { s.Volumes[0].Path, s.Volumes[0].Mode = "/data", model.VolumeReadOnly },
			func(s *model.JobSpec) { s.Volumes[0].Dir = strings.Repeat("d", 1025) },
			func(s *model.JobSpec) { s.Volumes[0].Mode = "other" },
			func(s *model.JobSpec) { s.Volumes[0].Hosts = []string{"a", "a"} },
		} {
			s := withVolume(selecting("vram"), "out", "a")
			change(&s)
			l.refused(command.BadRequest, submit(s))
		}
	})
}
