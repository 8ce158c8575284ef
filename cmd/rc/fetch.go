package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/array"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/files"
	"rcd/filecopy"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

type fetchCmd struct {
	Job   string   `arg:"" optional:"" default:"last" help:"Your job, array or service. The default, 'last', is your most recent job or array."`
	Paths []string `arg:"" optional:"" name:"path" help:"Download only these files and directories. If all arguments are IDs, download each job or array."`
	Watch bool     `short:"w" help:"Keep downloading changes until the job finishes."`
	Saved bool     `help:"Download the files stored by the job's last rc save."`
	Force bool     `help:"Move conflicting files to .rc/displaced, for a --mirror job or an output volume."`

	Backup bool `help:"Keep replaced files in .rc/displaced. For a --mirror job, the newer version wins a conflict."`

	Unfetched bool `help:"Download the job's directories that rc files --unfetched lists, including those of earlier attempts."`

	As string `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	resultFlag

	hasLeftovers bool // see fetchLeftovers
}

// The pause between --watch rounds grows from the minimum to the maximum, because each round adds a
// file transfer job to the cluster's history. TensorBoard reloads its page every 30 s.
const (
	minWatchPause = 2 * time.Second
	maxWatchPause = 30 * time.Second
)

func (v *fetchCmd) Run(a *app) error {
	var ids []string
	if id, path, ok := strings.Cut(v.Job, ":"); ok { // as for rc cp
		v.Job, v.Paths = id, append(v.Paths, path)
	} else {
		ids = v.ids()
	}
	if ids != nil {
		v.Paths = nil
	}
	if v.Unfetched && !v.takesAll() {
		return &failure.Usage{Text: "--unfetched downloads whole directories, so it cannot be combined with a path, --watch, --saved, --force or --backup"}
	}
	show := newMeter(a, a.outcome != nil) // before the client, which prints its notices through it
	defer show.close()
	c, err := a.clientAs(cmp.Or(v.As, a.conf.Submitter))
	if err != nil {
		return err
	}
	defer c.Close()
	if len(ids) > 1 {
		return v.fetchSeveral(a, c, show, ids)
	}
	return v.fetchOne(a, c, show)
}

// takesAll reports whether the fetch covers all final results, without special treatment of local files.
func (v *fetchCmd) takesAll() bool {
	return len(v.Paths) == 0 && !v.Watch && !v.Saved && !v.Force && !v.Backup
}

func (v *fetchCmd) fetchOne(a *app, c *client.Client, show *meter) error {
	if v.Unfetched {
		return v.fetchUnfetched(a, c, show, nil)
	}
	o := fetch.Options{Paths: v.Paths, Saved: v.Saved, Force: v.Force, Backup: v.Backup, Submitter: v.As, Repeats: v.Watch, SeeksLeftovers: v.takesAll()}
	f, err := fetch.New(a.ctx, a.cluster(c), v.Job, a.fetchOptions(show, o))
	isUnknown := err != nil && failure.CodeOf(err) == failure.ExitNotFound
	switch {
	case isUnknown && !isCompleteID(v.Job):
		return failure.NotFound(fmt.Sprintf("no such job %.100q", v.Job),
			suggest.RC("For a path, name the job first", "fetch", lastWord, v.Job), steps.ListJobs)
	case failure.HasCode(err, wire.CodeNotFound) && describe.JobID.MatchString(v.Job) && v.takesAll():
		return v.fetchUnfetched(a, c, show, err)
	case isUnknown && describe.IsArrayID(v.Job) && v.takesAll():
		return failure.NotFound(failure.Of(err).Message.Text, suggest.RC("List the results that hosts still have", "files", "--unfetched"))
	case err != nil:
		return err
	}
	defer f.Close()
	if v.Watch {
		return v.failed(a, f.ID(), v.watch(a, c, f, show))
	}
	report, err := f.Run(a.ctx)
	a.reportAndSummarize(report, err)
	mayHaveMore := v.hasLeftovers || (report != nil && report.MayHaveLeftovers)
	if mayHaveMore && v.takesAll() && !a.interrupted() {
		err = cmp.Or(err, v.fetchLeftovers(a, c, show, f.ID()))
	}
	return v.failed(a, f.ID(), err)
}

// reportAndSummarize prints the report of a fetch that ended with err. report may be nil.
func (a *app) reportAndSummarize(report *fetch.Report, err error) {
	a.reportFetch(report)
	if report != nil && (err == nil || len(report.Written) > 0) {
		a.logf("%s", report.Summary())
	}
}

// fetchUnfetched downloads the job's unfetched directories from the hosts. It returns unknown, if
// that is not nil, unless a host has such a directory.
func (v *fetchCmd) fetchUnfetched(a *app, c *client.Client, show *meter, unknown error) error {
	dirs, err := a.cluster(c).UnfetchedDirectories(a.ctx, v.Job, unknown)
	if err == nil {
		err = v.fetchDirectories(a, c, show, dirs, "")
	}
	return v.failed(a, v.Job, err)
}

// failed adds the command that resumes the fetch to err, which may be nil.
func (v *fetchCmd) failed(a *app, id string, err error) error {
	words := []string{"fetch", id}
	for _, path := range v.Paths {
		if strings.HasPrefix(path, "-") {
			path = "./" + path
		}
		words = append(words, path)
	}
	if v.Saved {
		words = append(words, "--saved")
	}
	if v.Force {
		words = append(words, "--force")
	}
	if v.Backup {
		words = append(words, "--backup")
	}
	if v.Unfetched {
		words = append(words, "--unfetched")
	}
	if v.Watch {
		words = append(words, "--watch")
	}
	next := suggest.RC("Continue", words...)
	switch {
	case err == nil:
	case a.interrupted():
		return a.endInterrupted("interrupted; the job is not affected", next)
	case errors.Is(err, filecopy.ErrSilent):
		a.report(failure.Result{Code: failure.CodeDeadline, Message: suggest.Of(err), Hint: suggest.Steps(next)})
		return failure.Exit(failure.ExitDeadline)
	case errors.Is(err, fetch.ErrFull), filecopy.IsDisconnect(err):
		f := failure.Of(err)
		f.Hint = suggest.Steps(next)
		a.report(f)
		return failure.Exit(failure.CodeOf(err))
	}
	return err
}

// watch fetches until the job or array has ended, and then once more. It prints each message once.
func (v *fetchCmd) watch(a *app, c *client.Client, f *fetch.Fetcher, show *meter) error {
	begun, said := time.Now(), map[string]bool{}
	isRepeated := func(m suggest.Message) bool {
		line := m.String()
		defer func() { said[line] = true }()
		return said[line]
	}
	for round, pause := 0, time.Second/2; ; round++ {
		ended := awaitEnd(a.ctx, c, f.ID(), pause)
		show.nextCopy()
		report, err := f.Run(a.ctx)
		if report != nil {
			a.warnOfFetch(slices.DeleteFunc(report.Warnings, isRepeated), slices.DeleteFunc(report.Notes(), isRepeated))
			a.addFetched(report)
			finished := ended && err == nil
			if len(report.Written) > 0 || finished {
				a.logf("%s", report.Summary())
			}
		}
		switch code := failure.CodeOf(err); {
		case ended || a.interrupted():
			return err
		case err == nil, errors.Is(err, fetch.ErrAbsent), files.IsNotStarted(err):
		case report == nil && !isPassing(code, v.Saved):
			return err
		case !isRepeated(failure.Message(err)):
			a.warnOfFetch([]suggest.Message{failure.Message(err).Within("", "; trying again")}, nil)
		}
		if round == 0 {
			a.logf("fetching until %s has ended; Ctrl-C stops only the fetch", f.ID())
		}
		pause = min(max(time.Since(begun)/10, minWatchPause), maxWatchPause)
	}
}

// nextCopy restarts the meter's clock, so that the pause between rounds is not counted as transfer
// time.
func (m *meter) nextCopy() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clear()
	m.last, m.begun = time.Now(), time.Now()
}

// isPassing reports whether a failure to list the results, given as an exit code, may be temporary:
// a host or the controllers are unreachable, or the job has not called rc save yet.
func isPassing(code int, saved bool) bool {
	notSavedYet := saved && code == failure.ExitNotFound
	return code == failure.ExitFailed || code == failure.ExitUnreachable || notSavedYet
}

// awaitEnd waits up to the given duration and reports whether the job or array has finished. It
// waits for the full duration after an error, so that the caller does not retry in a busy loop.
func awaitEnd(ctx context.Context, c *client.Client, id string, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var err error
	if describe.IsArrayID(id) {
		_, err = (&array.Follower{Client: c, Now: time.Now, Log: func(suggest.Message) {}}).Wait(ctx, id)
	} else {
		_, err = c.WaitTerminal(ctx, id, 0)
	}
	if err != nil {
		<-ctx.Done() // the fetch reports a lasting error
	}
	return err == nil
}

func (a *app) fetchOptions(show *meter, o fetch.Options) fetch.Options {
	o.Progress = show.update
	o.Note = func(line string) { a.noteOfFetch(suggest.Text(line)) }
	return o
}

// reportFetch prints all of a report but its summary. report may be nil.
func (a *app) reportFetch(report *fetch.Report) {
	if report != nil {
		a.warnOfFetch(report.Warnings, report.Notes())
		a.addFetched(report)
	}
}

// warnOfFetch prints warnings and notes. With JSON output, it records both as warnings in the final
// object instead.
func (a *app) warnOfFetch(warnings, notes []suggest.Message) {
	for i, m := range slices.Concat(warnings, notes) {
		switch {
		case a.outcome != nil:
			a.outcome.warn(m)
		case i < len(warnings):
			a.say(m.Within("warning: ", ""))
		default:
			a.say(m)
		}
	}
}

// noteOfFetch is warnOfFetch for one note.
func (a *app) noteOfFetch(m suggest.Message) { a.warnOfFetch(nil, []suggest.Message{m}) }

// addFetched records a report for the final JSON object, merged with those of earlier --watch
// rounds.
func (a *app) addFetched(report *fetch.Report) {
	if a.outcome == nil {
		return
	}
	a.outcome.addSteps(report.CompareSteps())
	all := report.Fetched
	if earlier := a.outcome.fetched; earlier != nil {
		all.Written = slices.Concat(earlier.Written, all.Written)
		slices.Sort(all.Written)
		all.Written = append([]string{}, slices.Compact(all.Written)...) // not null in JSON
		all.Deleted = slices.Concat(earlier.Deleted, all.Deleted)
		all.Trash = cmp.Or(all.Trash, earlier.Trash)
		all.Bytes += earlier.Bytes
		all.Sent += earlier.Sent
		all.Beside = append(slices.DeleteFunc(earlier.Beside, func(b failure.Beside) bool { return slices.Contains(all.Beside, b) }), all.Beside...)
	}
	a.outcome.fetched = &all
}

// fetchConnections is the number of connections that a fetch needs: one each for the transfers of
// the job's results and of an output volume, and one for requests.
const fetchConnections = 3

// prepareAfter is how long a job runs before rc opens more connections for its fetch. Opening them
// occupies the idle connection, on which a shorter job's end and small results arrive sooner.
const prepareAfter = time.Second

// prepareFetch keeps connections to the leader open while a job runs, so that fetchAtEnd needs no
// handshakes. It also looks up the user's identity, which is then cached. It ignores errors,
// because the fetch repeats a failed lookup and reports any error itself.
func (a *app) prepareFetch(volumes model.Volumes) (stop func()) {
	if !a.fetches {
		return func() {}
	}
	quiet := a.conf
	quiet.Overloaded = nil
	c, err := quiet.NewClient(client.Options{})
	if err != nil {
		return func() {}
	}
	cluster := a.cluster(c)
	ctx, cancel := context.WithCancel(a.ctx)
	var work sync.WaitGroup
	work.Go(func() {
		_, _ = quiet.Owner(ctx, c, "")
		if volumes.HasOutputs() {
			_, _ = cluster.VolumeState(ctx, "")
		} else {
			select {
			case <-ctx.Done():
			case <-time.After(prepareAfter):
			}
		}
		c.KeepPrepared(ctx, fetchConnections)
	})
	return func() {
		cancel()
		work.Wait()
	}
}

// fetchAtEnd implements --fetch for a finished job or array. It returns code, the job's exit code,
// unless the job succeeded and the download failed or was interrupted.
func (a *app) fetchAtEnd(c *client.Client, id string, o fetch.Options, code int) int {
	a.choice.Store(nil) // Ctrl-C ends the copy
	show := newMeter(a, a.outcome != nil)
	defer show.close()
	o.Limit = fetch.AutomaticLimit
	report, err := fetch.Run(a.ctx, a.cluster(c), id, a.fetchOptions(show, o))
	if report != nil && len(report.Written) > 0 && a.outcome == nil {
		a.logRoutine(report.Summary())
	}
	if report != nil && a.routine.on && len(report.Deleted) > 0 {
		a.logRoutine(report.DeletedNote())
		report.Deleted = nil
	}
	a.endRoutine()
	a.reportFetch(report)
	failed := failure.ExitFailed
	switch {
	case err == nil || files.IsNotStarted(err):
		return code
	case a.interrupted():
		a.noteOfFetch(suggest.Text("interrupted").With(suggest.RC("Fetch the rest", "fetch", id)))
		failed = failure.ExitInterrupted
	case failure.Of(err).Code == failure.CodeNotOwner: // another attempt would fail, too
		a.noteOfFetch(failure.Message(err).Within("could not fetch the results: ", ""))
	default:
		a.noteOfFetch(failure.Message(err).Within("could not fetch all results: ", "").With(suggest.RC("Try again", "fetch", id)))
	}
	if code == failure.ExitOK {
		return failed
	}
	return code
}

// afterJob downloads a finished job's results if --fetch is set, and otherwise prints a hint about
// them. It returns the exit code as fetchAtEnd does.
func (a *app) afterJob(c *client.Client, j *wire.Job, o fetch.Options, code int) int {
	switch {
	case !describe.HasDirectory(j) || !client.Terminal(j):
	case a.fetches:
		return a.fetchAtEnd(c, j.ID, o, code)
	case a.speaksToPerson():
		a.hint(a.cluster(c).WroteText(a.ctx, j))
	}
	return code
}

// afterArray is afterJob for an array. The list can lack its members if they have no directories.
func (a *app) afterArray(c *client.Client, submitter string, list *wire.ArrayMembers, code int) int {
	switch {
	case !slices.ContainsFunc(list.Members, func(m wire.ArrayMember) bool { return m.Work != nil }):
	case a.fetches:
		return a.fetchAtEnd(c, list.Array.ID, fetch.Options{Submitter: submitter}, code)
	case a.speaksToPerson():
		a.hint(a.cluster(c).ArrayWroteText(a.ctx, list))
	}
	return code
}

func (a *app) speaksToPerson() bool { return !a.forPrograms && term.OnTerminal(a.stderr) }
