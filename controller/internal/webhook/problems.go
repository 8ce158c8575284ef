package webhook

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"rcd/api"
	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

const (
	// problemsEvery is the interval at which the leader looks for problems.
	problemsEvery = 5 * time.Second
	// goneAfter is how long a problem must be absent to count as resolved. It exceeds
	// problemsEvery, so that a single check that misses the problem does not resolve it.
	goneAfter = 8 * time.Second
	// rediscovery is how long a new leader may need to detect an existing cluster-wide problem.
	// Until then, the leader does not report such a problem as resolved. The slowest problem to
	// detect is a failing webhook receiver, which takes webhookAlarm plus one retry pause.
	rediscovery = 150 * time.Second
)

// Inspector is a Leader that can also list the cluster problems that rc status shows.
type Inspector interface {
	Leader
	Findings(ctx context.Context) (api.Findings, error)
	// Now returns the cluster time.
	Now() time.Time
}

// WatchProblems copies the problems that rc status shows into the replicated cluster state, so that
// they trigger webhooks. It does so only while webhooks are enabled, and runs until ctx is
// canceled.
func (w *Sender) WatchProblems(ctx context.Context, c Inspector) {
	watch := problemWatch{began: time.Now(), seen: map[string]time.Time{}}
	for clock.Tick(ctx, problemsEvery) == nil {
		if v := c.View(); !v.SendsWebhooks() || v.FeatureLevel() < command.LevelProblems {
			continue
		}
		found, err := c.Findings(ctx)
		if err != nil {
			continue // this controller is losing its leadership
		}
		v := c.View()
		for _, change := range watch.changes(v.Problems(), found, c.Now().UnixMilli(), v.Settings().WriteOffAfterMS) {
			if err := c.Propose(ctx, &change); err != nil {
				w.log.Info("problem not recorded yet", "err", err)
				break
			}
		}
	}
}

// problemWatch is the current leader's in-memory state about problems. It is not replicated.
type problemWatch struct {
	began time.Time
	seen  map[string]time.Time // when each problem was last found, by its key
}

// changes returns the commands that update the problems in the cluster state (stored) to match the
// current ones (found). Once a problem has lasted for afterMS, its command sets Posted, which
// triggers a webhook. A full disk and results at risk cannot wait, so a second check is enough.
func (w *problemWatch) changes(stored []*model.Problem, found api.Findings, nowMS, afterMS int64) (out []command.ProblemSet) {
	rows := map[string]*model.Problem{}
	for _, p := range stored {
		rows[p.Key()] = p
	}
	for _, p := range found.Problems {
		w.seen[p.Key()] = time.Now()
		switch old := rows[p.Key()]; {
		case old != nil && old.Posted:
			continue
		case old == nil || old.SeenMS > nowMS: // the cluster time may have been set back
			p.SeenMS = nowMS
		case nowMS-old.SeenMS >= afterMS, p.Code == wire.AlarmHostDisk:
			p.SeenMS, p.Posted = old.SeenMS, true
		default:
			continue
		}
		rows[p.Key()] = &p
		out = append(out, command.ProblemSet{Problem: p})
	}
	for _, p := range stored {
		if isUnobservable(p, found.Silent) || continuesAsOneOf(p, found.Problems) {
			w.seen[p.Key()] = time.Now()
		}
		if w.isGone(p) {
			delete(w.seen, p.Key())
			out = append(out, command.ProblemSet{Problem: *p, Ended: true})
		}
	}
	return out
}

// isUnobservable reports whether a problem may be absent only because its machines are silent.
func isUnobservable(p *model.Problem, silent map[string]bool) bool {
	if isAboutDisk(p) && p.Hosts != "" { // one host is enough to observe a share
		return !slices.ContainsFunc(p.Hosts.Names(), func(host string) bool { return !silent[host] })
	}
	return slices.ContainsFunc(machinesOf(p), func(name string) bool { return silent[name] })
}

// machinesOf returns the names of the controllers and hosts that a problem concerns. For a problem
// that was stored without its hosts, it returns every word that may be such a name.
func machinesOf(p *model.Problem) []string {
	if p.Hosts != "" {
		return p.Hosts.Names()
	}
	if p.Subject == "" && strings.HasPrefix(p.Code, "host_") { // an alarm names its hosts only in the message
		return strings.FieldsFunc(p.Message, func(r rune) bool { return strings.ContainsRune(" ,;:()", r) })
	}
	return strings.Fields(p.Subject)
}

func (w *problemWatch) isGone(p *model.Problem) bool {
	at, seen := w.seen[p.Key()]
	if isAboutDisk(p) {
		return time.Since(cmp.Or(at, w.began)) >= diskGoneAfter
	}
	if seen {
		return time.Since(at) >= goneAfter
	}
	if p.Subject == "" {
		return time.Since(w.began) >= rediscovery
	}
	return time.Since(w.began) >= goneAfter
}

// problemSentence returns the text of a webhook about a problem.
func problemSentence(w *model.Webhook) string {
	p := w.Problem
	if w.Kind == model.WebhookProblemEnded {
		if p.Title != "" {
			return "resolved: " + p.Title
		}
		condition, _, _ := strings.Cut(p.Message, "; ") // drop the advice
		condition, _, _ = strings.Cut(condition, ". ")
		condition, _, _ = strings.Cut(condition, ", so ") // drop the impact
		return "resolved: " + condition
	}
	text := strings.TrimSuffix(p.Message, ".")
	if p.Command == "" {
		return text + ". Details: rc status"
	}
	return text + ". Next step: " + p.Command
}
