package webhook

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api"
	"rcd/fsm/command"
	"rcd/model"
)

func TestALastingProblemAndItsEndArePostedOnce(t *testing.T) {
	backup := api.Findings{Problems: []model.Problem{{Code: "backup_failed", Subject: "c2", Message: "c2 has no backup; check it", Command: "rc raft status"}}}
	clocks := api.Findings{Problems: []model.Problem{{Code: "clocks_differ", Message: "the clocks differ. Set them."}}}
	faulty := api.Findings{Problems: []model.Problem{{Code: "device_quarantined", Subject: "far:gpu0", Message: "it is faulty", Posted: true}}}
	returned := api.Findings{Problems: []model.Problem{{Code: "device_quarantined", Subject: "box:gpu0", Posted: true}}}
	synctest.Test(t, func(t *testing.T) {
		table := newWebhookTable(t)
		watchSteps(t, table, []watchStep{
			{true, backup, 4, nil}, {false, api.Findings{}, 1, nil}, // too brief to trigger a webhook
			{false, backup, 3, nil}, {true, backup, 3, []string{"c2 has no backup; check it. Next step: rc raft status"}},
			{true, backup, 10, nil},
			{true, api.Findings{Silent: map[string]bool{"c2": true}}, 10, nil},
			{true, api.Findings{}, 1, []string{"resolved: c2 has no backup"}},
			{false, clocks, 6, []string{"the clocks differ. Set them. Details: rc status"}},
			{true, api.Findings{}, 1, nil}, {false, clocks, 10, nil}, // a new leader must not resolve it too early
			{false, faulty, 10, []string{"resolved: the clocks differ"}},
			{false, api.Findings{}, 1, []string{"resolved: it is faulty"}},
			{false, returned, 1, nil}, {false, api.Findings{}, 1, nil}, // no webhook: box:gpu0 is back in service
		})
	})
}

// watchStep is a period in which a leader finds the same problems, and the webhooks that it causes.
type watchStep struct {
	newLeader bool
	found     api.Findings
	minutes   time.Duration
	want      []string
}

func watchSteps(t *testing.T, table *webhookTable, steps []watchStep) {
	t.Helper()
	var watch problemWatch
	for i, step := range steps {
		if step.newLeader {
			watch = problemWatch{began: time.Now(), seen: map[string]time.Time{}}
		}
		last := table.last
		for range step.minutes * time.Minute / problemsEvery {
			time.Sleep(problemsEvery)
			for _, change := range watch.changes(table.machine.View().Problems(), step.found, time.Now().UnixMilli(), 300_000) {
				command.Lower(&change, table.machine.View().FeatureLevel())
				table.apply(0, &change)
			}
		}
		var got []string
		v := table.machine.View()
		for w := v.NextWebhook(last); w != nil; w = v.NextWebhook(w.Number) {
			got = append(got, bodyOf(w, nil).Text)
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}

func TestAnOpenProblemDoesNotHideANewHostOrCondition(t *testing.T) {
	found := func(title string, hosts ...string) api.Findings {
		return api.Findings{Problems: []model.Problem{{
			Code: "host_clocks_differ", Title: title, Hosts: model.ListHosts(hosts...), Message: title + " on " + strings.Join(hosts, ", "),
		}}}
	}
	a, ab, worse := found("clocks differ", "a"), found("clocks differ", "a", "b"), found("clocks have stopped", "a", "b")
	sent := func(f api.Findings) []string { return []string{f.Problems[0].Message + ". Details: rc status"} }
	withoutB := a
	withoutB.Silent = map[string]bool{"b": true}
	synctest.Test(t, func(t *testing.T) {
		table := newWebhookTable(t)
		table.apply(0, &command.MemberPut{ID: "c1", Supports: command.LevelProblemTitles})
		table.apply(0, &command.FeatureRaise{Level: command.LevelProblemTitles})
		watchSteps(t, table, []watchStep{
			{true, a, 6, sent(a)},
			{false, ab, 4, nil}, {false, a, 10, nil}, // too brief
			{false, ab, 6, sent(ab)}, {true, ab, 10, nil},
			{false, withoutB, 10, nil}, {false, ab, 10, nil}, // b was only unreachable
			{false, a, 10, nil}, {false, ab, 6, sent(ab)}, // b was repaired, and fails again
			{true, worse, 6, sent(worse)},
			{false, api.Findings{Silent: map[string]bool{"b": true}}, 10, nil},
			{false, api.Findings{}, 1, []string{"resolved: clocks have stopped"}},
		})
	})
}

func TestAnAlarmIsNotResolvedWhileItsHostIsUnreachable(t *testing.T) {
	stored := []*model.Problem{{Code: "host_clocks_differ", Message: "host clocks differ (box +3.0 s), so times are wrong", Posted: true}}
	for host, wantChanges := range map[string]int{"box": 0, "other": 1} {
		watch := problemWatch{began: time.Now().Add(-rediscovery), seen: map[string]time.Time{}}
		if got := watch.changes(stored, api.Findings{Silent: map[string]bool{host: true}}, 0, 0); len(got) != wantChanges {
			t.Errorf("while %s is unreachable: got %+v, want %d changes", host, got, wantChanges)
		}
	}
}

func TestAResolvedProblemOmitsItsImpactAndAdvice(t *testing.T) {
	p := &model.Problem{Message: "/mnt/nfs is not mounted on host box, so jobs cannot start there. Mount it", Command: "rc ps"}
	if got, want := problemSentence(&model.Webhook{Kind: model.WebhookProblemEnded, Problem: p}), "resolved: /mnt/nfs is not mounted on host box"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
