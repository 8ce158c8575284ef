package fsm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// parseStore parses the report about the results of the last attempt: "store j-1", or "store j-1 (too large)".
func parseStore(p *player, w *words) (stepCommand, error) {
	j, err := w.job(p)
	if err != nil {
		return stepCommand{}, err
	}
	if w.flag("too large") {
		return stepCommand{body: tooLarge(j)}, nil
	}
	return stepCommand{body: stored(j, fmt.Sprint(j.Work.Run.Attempt))}, nil
}

// parseSpare parses the request of a host to delete stored results.
func parseSpare(p *player, w *words) (stepCommand, error) {
	j, err := w.job(p)
	if err != nil {
		return stepCommand{}, err
	}
	run := j.Work.Run
	return stepCommand{body: &command.ResultsRelease{JobRef: model.JobRef{Job: j.Number, Lease: run.Lease}, Host: run.Host}}, nil
}

func parseEvict(p *player, w *words) (stepCommand, error) {
	j, err := w.job(p)
	if err != nil {
		return stepCommand{}, err
	}
	return stepCommand{body: &command.ResultsEvict{Owner: j.OwnerKey(), Evicted: []string{storedBundle(j).ID}}}, nil
}

// actResults prints where the results of a job are, how long it waits for its host, and its notes.
func actResults(p *player, w *words) (string, error) {
	j, err := w.job(p)
	if err != nil {
		return "", err
	}
	v, work := p.m.View(), j.WorkState()
	rows := []string{fmt.Sprintf("attempt %d on %s has a progress of %s", work.Run.Attempt, work.Run.Host, span(v.runProgress(j, &work.Run)))}
	if l := v.locate(j, &work, model.PartPaths); l.run == &work.Run {
		rows = append(rows, "served by "+l.run.Host)
	}
	if work.Stored != nil {
		rows = append(rows, fmt.Sprintf("the controllers have attempt %d", work.Stored.Attempt))
	}
	if slices.ContainsFunc(v.KeptResults(v.NowMS()), func(b KeptBundle) bool { return b.Job == j && b.Last }) {
		rows = append(rows, "that is the last copy")
	}
	if f := work.Fallback; f != nil {
		rows = append(rows, fmt.Sprintf("the fallback on %s has a progress of %s", f.Host, span(f.ProgressMS)))
	}
	if wait, ok := v.RetryWaitOf(j); ok {
		rows = append(rows, fmt.Sprintf("%s are at risk; it waits for %s more", span(wait.AtRiskMS), span(wait.EndUptimeMS-v.UptimeMS())))
	}
	for _, note := range work.Notes {
		if note.Attempt == work.Run.Attempt && j.State == model.JobRunning {
			rows = append(rows, "note: "+note.Text())
		}
	}
	return section("results", rows), nil
}

// preparedFor returns what a host that serves results reports about the directory of a job, or nil.
func preparedFor(p *player, j *model.Job) *model.Prepared {
	if j == nil || j.Work == nil || !p.m.View().servesResults(j.Host) {
		return nil
	}
	return &model.Prepared{Reused: j.Work.Reuses}
}

func resultsWords(e command.Event) string {
	return strings.TrimSuffix("the results of "+model.JobID(e.Job)+" changed: "+e.Reason, ": ")
}
