package webhook

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"rcd/controller/api"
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
	// aspects holds the title and hosts of each announced problem. It is indexed by the problem's
	// key, and then by the title or host name.
	aspects map[string]map[string]*aspect
}

// aspect tracks one part of an announced problem: its title or one of its hosts. A new aspect
// triggers another webhook for the same problem.
type aspect struct {
	sinceMS   int64     // the cluster time at which it appeared
	seen      time.Time // when it was last found
	announced bool
}

// changes returns the commands that update the problems in the cluster state (stored) to match the
// current ones (found). Once a problem has lasted for afterMS, its command sets Posted, which
// triggers a webhook. An alarm about a full disk is urgent, so it is posted as
// soon as a second check finds it.
func (w *problemWatch) changes(stored []*model.Problem, found api.Findings, nowMS, afterMS int64) (out []command.ProblemSet) {
	rows := map[string]*model.Problem{}
	for _, p := range stored {
		rows[p.Key()] = p
	}
	for _, p := range found.Problems {
		w.seen[p.Key()] = time.Now()
		switch old := rows[p.Key()]; {
		case old != nil && old.Posted:
			if p.Code == wire.AlarmDiskSpace || !w.hasNews(old, &p, found.Silent, nowMS, afterMS) {
				continue
			}
			p.SeenMS = old.SeenMS
			// Clear Posted and then set it again, because only a change of Posted triggers a
			// webhook.
			out = append(out, command.ProblemSet{Problem: p})
			p.Posted = true
		case old == nil || old.SeenMS > nowMS: // the cluster time may have been set back
			p.SeenMS = nowMS
		case nowMS-old.SeenMS >= afterMS, p.Code == wire.AlarmHostDisk:
			p.SeenMS, p.Posted = old.SeenMS, true
			w.announce(&p)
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
			delete(w.aspects, p.Key())
			out = append(out, command.ProblemSet{Problem: *p, Ended: true})
		}
	}
	return out
}

// isUnobservable reports whether a problem may be absent only because its machines are silent.
func isUnobservable(p *model.Problem, silent map[string]bool) bool {
	if isAboutDisk(p) && p.Hosts != "" { // any reachable host can observe a shared disk
		return !slices.ContainsFunc(p.Hosts.Names(), func(host string) bool { return !silent[host] })
	}
	return slices.ContainsFunc(machinesOf(p), func(name string) bool { return silent[name] })
}

// aspectsOf returns the parts of a problem whose change calls for another webhook.
func aspectsOf(p *model.Problem) []string {
	if isAboutDisk(p) { // a share is announced once, however many hosts mount it
		return []string{p.Title}
	}
	return append(p.Hosts.Names(), p.Title)
}

// announce records that a webhook has reported p with its current title and hosts.
func (w *problemWatch) announce(p *model.Problem) {
	if w.aspects == nil {
		w.aspects = map[string]map[string]*aspect{}
	}
	if w.aspects[p.Key()] == nil {
		w.aspects[p.Key()] = map[string]*aspect{}
	}
	for _, name := range aspectsOf(p) {
		w.aspects[p.Key()][name] = &aspect{seen: time.Now(), announced: true}
	}
}

// hasNews reports whether an announced problem needs another webhook, because a new title or host
// has lasted for afterMS. Otherwise an open problem would hide a new one with the same key. It
// updates w.aspects, and records p as announced if it returns true.
func (w *problemWatch) hasNews(stored, p *model.Problem, silent map[string]bool, nowMS, afterMS int64) bool {
	switch {
	case w.aspects[p.Key()] != nil:
	case stored.Title != "": // an earlier leader announced it
		w.announce(stored)
	default: // the announced title and hosts were not stored, so assume the current ones
		w.announce(p)
	}
	rememberFor := goneAfter
	if isAboutDisk(p) {
		afterMS, rememberFor = 1, diskGoneAfter // with 1 ms, the next check announces the change
	}
	known, due := w.aspects[p.Key()], false
	for _, name := range aspectsOf(p) {
		if known[name] == nil || known[name].sinceMS > nowMS {
			known[name] = &aspect{sinceMS: nowMS}
		}
		a := known[name]
		a.seen = time.Now()
		if !a.announced && nowMS-a.sinceMS >= afterMS {
			due = true
		}
	}
	for name, a := range known {
		mayBeUnobserved := silent[name] || time.Since(w.began) < rediscovery
		if a.announced && mayBeUnobserved {
			a.seen = time.Now()
		}
		if time.Since(a.seen) >= rememberFor {
			delete(known, name)
		}
	}
	if due {
		w.announce(p)
	}
	return due
}

// machinesOf returns the names of the controllers and hosts that a problem concerns. For a problem
// that was stored without its hosts, it returns every word that may be such a name.
func machinesOf(p *model.Problem) []string {
	// This alarm can end while some of its hosts remain unreachable, so they must not keep it open.
	if p.Code == wire.AlarmWriteOffWithheld {
		return nil
	}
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
		// The problem was stored below feature level 10.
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
