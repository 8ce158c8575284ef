package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// TestWholeLogsFromLevel7 records the level 7 rules that the release tests only in other packages.
func TestWholeLogsFromLevel7(t *testing.T) {
	t.Run("a revoked person is unblocked", func(t *testing.T) {
		l := withIssuer(t)
		byID := model.TokenID(l.m.View().Token(secretHash("1")).Number)
		for _, target := range []string{byID, "zoe"} {
			l.ok(&command.TokenRevoke{Target: target})
			l.refused(command.SignInBlocked, signInOf("zoe", "1"))
			l.ok(&command.PersonSet{Name: "zoe", Unblock: true})
			again := signInOf("zoe", "1", "g=vision")
			l.one(again) // from level 8, the revoked token stays invalid
			again.Hash = secretHash(target)
			l.ok(again)
		}
	})
	t.Run("names are bound", func(t *testing.T) {
		l := withIssuer(t)
		l.ok(&command.TokenCreate{Hash: secretHash("old"), Name: "bob", Role: model.RoleClient})
		bob := signInOf("bob", "2")
		l.refused(command.NameTaken, bob)
		bob.Earlier = secretHash("old")
		l.ok(bob)
		l.ok(&command.PersonSet{Name: "zoe", Vouch: true})
		l.ok(&command.PersonSet{Name: "eve", Issuer: "staff", Subject: "3"})
		l.ok(signInOf("renamed", "3"))
		l.refused(command.NameTaken, &command.PersonSet{Name: "zoe", Issuer: "staff", Subject: "3"})
		l.ok(&command.PersonSet{Name: "zoe", Issuer: "staff", Subject: "3", Replace: true})
	})
	t.Run("an issuer is changed and removed", func(t *testing.T) {
		l := withIssuer(t)
		issuer := *l.m.View().Issuer("staff")
		for _, issuer.FixedNames = range []bool{true, false} {
			l.ok(&command.IssuerSet{Issuer: issuer})
			l.ok(signInOf("zoe", "1"))
		}
		l.ok(&command.IssuerRemove{Name: "staff"})
		l.refused(command.NotFound, signInOf("zoe", "1"))
	})
	t.Run("tokens are used and displaced", func(t *testing.T) {
		l := withIssuer(t)
		l.ok(&command.TokenCreate{Hash: secretHash("code"), Name: "bob", Role: model.RoleClient, Join: true, ValidMS: 2 * dayMS})
		l.ok(&command.TokenUse{Tokens: []uint64{l.m.View().Token(secretHash("1")).Number}})
		again := signInOf("zoe", "1")
		for range model.MaxSignIns {
			l.advanceMS(minuteMS)
			again.Hash = secretHash(string(again.Hash))
			l.ok(again)
		}
		l.term++
		l.ok(&command.EpochBegin{Node: "c2", WallMS: l.nowMS() + hourMS, LedUntilMS: l.nowMS()})
	})
	t.Run("group members are added and removed", func(t *testing.T) {
		l := withIssuer(t)
		l.ok(&command.GroupSet{Name: "vision", Add: []string{"ann", "bob"}})
		l.ok(&command.GroupSet{Name: "vision", Remove: []string{"bob", "zoe"}})
		l.ok(signInOf("zoe", "1", "g=vision"))
		l.ok(&command.GroupSet{Name: "vision", SetClaim: true})
	})
	t.Run("a problem is posted and ends", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		l.term++
		l.ok(&command.EpochBegin{Node: "c1", WallMS: l.nowMS(), Webhooks: true})
		p := model.Problem{Code: "quarantined", Subject: "a:gpu0", Message: "too hot", SeenMS: l.nowMS()}
		l.ok(&command.ProblemSet{Problem: p})
		l.ok(&command.DeviceFault{Device: "a:gpu0", Instance: "i1", Detail: "too hot"})
		l.ok(&command.DeviceFault{Device: "a:gpu0", Instance: "i1", Detail: "too hot", Cause: "heat"})
		l.ok(&command.ProblemSet{Problem: p})
		p.Posted = true
		l.ok(&command.ProblemSet{Problem: p})
		l.ok(&command.ProblemSet{Problem: p, Ended: true})
	})
	t.Run("results are purged", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		j := l.run(l.queued(synced()))
		purge := &command.ResultsDelete{Job: j.Number, By: "ann", Purge: true}
		l.refused(command.NoResults, purge)
		l.ok(exited(j, "i1", 0))
		l.queued(reading(j))
		l.ok(stored(j, "1"))
		l.refused(command.NoResults, purge)
		l.ok(exited(l.run(l.job(j.Number+1)), "i1", 0))
		l.ok(purge)
	})
	t.Run("an interactive job and a service use a mirror", func(t *testing.T) {
		l := hostsThatServe(t, "a", "b")
		s := synced()
		s.Mirror = &model.Mirror{Path: "/home/ann/project", Zone: "Asia/Tokyo", Outputs: true}
		l.ok(serviceOf("llm", s))
		s.Screen, s.KeepS = "80x24 xterm", 60
		j := l.run(l.queued(s))
		l.elsewhere(l.backup(), true)
		l.ok(&command.JobChange{Job: j.Number, By: j.Submitter, Identity: j.Identity, Typed: true})
		l.ok(exited(j, "i1", 1))
	})
	t.Run("transfers are pruned before jobs", func(t *testing.T) {
		l := atNewest(t)
		l.ok(configured("max_finished", 3))
		l.ok(exited(l.queued(pinned("box:gpu0")), "i1", 0))
		for range 5 {
			l.ok(exited(l.queued(copying("box:gpu0")), "i1", 0))
		}
		for _, ms := range []int64{0, recentTransferMS, l.m.View().Settings().FinishedAgeMS} {
			l.wantJob(1, model.JobSucceeded)
			l.advanceMS(ms)
			l.ok(&command.JobPrune{Limit: 10})
		}
	})
	t.Run("an unrecorded controller is removed", func(t *testing.T) {
		hostsThatServe(t).ok(&command.MemberRemove{ID: "c9", Removed: true})
	})
}
