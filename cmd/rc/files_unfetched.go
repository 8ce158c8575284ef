package main

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// unfetchedFlags are the flags of rc files --unfetched.
type unfetchedFlags struct {
	Unfetched bool          `help:"List the jobs whose results nobody has fetched, with their size and age."`
	OlderThan time.Duration `placeholder:"D" help:"With --unfetched, select only results at least this old, e.g. 7d."`
	Host      string        `placeholder:"HOST" help:"With --unfetched, select only results on this host."`
	User      string        `placeholder:"NAME" help:"With --unfetched, select this user's results (administrators only)."`
	AllUsers  bool          `help:"With --unfetched, select every user's results (administrators only)."`
	Yes       bool          `help:"Skip confirmation for --unfetched --delete."`
}

// isEmptyArgument reports whether arg looks like "$ID", "$ID:" or --flag="$VALUE" with the variable unset.
func isEmptyArgument(arg string) bool {
	return arg == "" || arg == ":" || (strings.HasPrefix(arg, "--") && strings.HasSuffix(arg, "="))
}

func (v *filesCmd) checkUnfetched(args []string) error {
	switch {
	case slices.ContainsFunc(args, isEmptyArgument): // it must not select everything
		return &failure.Usage{Text: "an argument is empty; omit it, or give it a value"}
	case v.Path != "" || v.Saved:
		return &failure.Usage{Text: "--unfetched selects whole jobs, so it cannot be combined with a path or --saved"}
	case v.Purge:
		return &failure.Usage{Text: "--unfetched cannot be combined with --purge; use --delete, which also deletes the copies on the controllers"}
	case v.User != "" && v.AllUsers:
		return &failure.Usage{Text: "use either --user or --all-users"}
	case v.OlderThan < 0:
		return &failure.Usage{Text: "--older-than cannot be negative"}
	}
	return nil
}

func (v *filesCmd) runUnfetched(a *app) error {
	if err := v.checkUnfetched(a.args); err != nil {
		return err
	}
	c, err := a.clientAs(human.FirstOf(v.As, a.conf.Submitter))
	if err != nil {
		return err
	}
	defer c.Close()
	cluster := a.cluster(c)
	q := job.UnfetchedQuery{ID: v.Job, Host: v.Host, User: v.User, AllUsers: v.AllUsers, OlderThan: v.OlderThan}
	list, err := cluster.Unfetched(a.ctx, q)
	if err != nil && a.interrupted() {
		return a.endInterrupted("interrupted")
	} else if err != nil {
		return err
	}
	if !v.Delete || v.printsTable() {
		if err := v.printUnfetched(a.stdout, list); err != nil {
			return err
		}
	}
	complete := warnOfUnlisted(a, list)
	if v.Delete {
		if err := v.deleteUnfetched(a, cluster, q, list); err != nil {
			return err
		}
	} else if v.printsTable() {
		v.summarizeUnfetched(a, c, list)
	}
	if !complete {
		return &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: "some hosts may have more unfetched results"}
	}
	return nil
}

func (v *filesCmd) printsTable() bool { return !table.IsData(v.Output) && v.Output != table.FormatName }

// unfetchedNotes explains the kinds of results that are not the directory of a job's last attempt.
var unfetchedNotes = map[string]string{
	wire.UnfetchedEarlierAttempt: "earlier attempt",
	wire.UnfetchedNotInHistory:   "not in the job history",
}

func (v *filesCmd) printUnfetched(w io.Writer, list *wire.UnfetchedList) error {
	if len(list.Results) == 0 && !table.IsData(v.Output) {
		return nil
	}
	type row = wire.UnfetchedResults
	listing := table.Listing[row]{Name: func(r row) string { return r.JobID }, Columns: []table.Column[row]{
		{Heading: "JOB", Cell: func(r row) string { return r.JobID }},
		{Heading: "ARRAY", OmitEmpty: true, Cell: func(r row) string { return r.Array }},
		{Heading: "USER", In: table.WideOnly, Cell: func(r row) string { return r.User }},
		{Heading: "SIZE", In: table.NarrowOnly, Cell: func(r row) string { return human.BytesText(r.Bytes) }},
		{Heading: "BYTES", In: table.WideOnly, Cell: func(r row) string { return strconv.FormatInt(r.Bytes, 10) }},
		{Heading: "AGE", Cell: func(r row) string { return human.Age(r.AgeSeconds) }},
		{Heading: "WHERE", Cell: func(r row) string { return human.FirstOf(r.Host, "controllers") }},
		{Heading: "NAME", OmitEmpty: true, Cell: func(r row) string { return r.Name }},
		{Heading: "NOTE", OmitEmpty: true, Cell: func(r row) string {
			if r.InUse {
				return "in use"
			}
			return unfetchedNotes[r.Kind]
		}},
	}}
	if v.AllUsers {
		at := slices.IndexFunc(listing.Columns, func(c table.Column[row]) bool { return c.Heading == "USER" })
		listing.Columns[at].In = table.AllTables
	}
	return listing.Print(w, v.Output, list.Results, list)
}

// warnOfUnlisted warns of results that the list omits, and reports whether every host has listed all.
func warnOfUnlisted(a *app, list *wire.UnfetchedList) (complete bool) {
	complete = true
	for _, h := range list.Hosts {
		if h.State != wire.InventoryComplete {
			a.logf("warning: the list is incomplete for host %s: %s", h.Host, h.Message)
			complete = false
		}
	}
	if list.OtherTokenBytes > 0 {
		a.logf("warning: jobs that were submitted under your name with another token have %s more; use that token, or ask an administrator to delete them",
			human.BytesText(list.OtherTokenBytes))
	}
	return complete
}

func (v *filesCmd) summarizeUnfetched(a *app, c *client.Client, list *wire.UnfetchedList) {
	if len(list.Results) == 0 {
		a.logf("found no unfetched results")
		return
	}
	m := suggest.Text("found " + job.UnfetchedText(list.Results))
	switch largest := list.Results[0]; {
	case v.AllUsers && largest.User != "":
		m = m.With(steps.ListUnfetchedOf(largest.User).Labeled("See how to save " + largest.User + "'s"))
	case v.AllUsers:
	case v.User != "" && !v.isCaller(a, c):
		m = m.With(admin.SaveResultsSteps(list.Results)...)
		selectsAll := v.Job == "" && v.Host == "" && v.OlderThan == 0
		if isIncomplete(list) { // a deletion could include results that these steps do not save
			m = m.With(suggest.Advice("Do not delete them until every host has listed its results"))
		} else if selectsAll {
			m = m.With(steps.DeleteUnfetchedOf(v.User))
		}
	default:
		args := []string{"fetch", largest.JobID}
		if largest.FetchFlag != "" {
			args = append(args, largest.FetchFlag)
		}
		m = m.With(suggest.RC("Download", args...))
	}
	a.say(m)
}

// isIncomplete reports whether some host may have results that the list omits.
func isIncomplete(list *wire.UnfetchedList) bool {
	return slices.ContainsFunc(list.Hosts, func(h wire.UnfetchedHost) bool { return h.State != wire.InventoryComplete })
}

// isCaller reports whether --user names the caller.
func (v *filesCmd) isCaller(a *app, c *client.Client) bool {
	who, err := c.Whoami(a.ctx)
	return err == nil && v.User == human.FirstOf(who.Name, v.As, a.conf.Submitter)
}

// warnOfUserResults warns of the unfetched results of users whose tokens were just revoked.
func (a *app) warnOfUserResults(c *client.Client, users ...string) {
	ctx, cancel := context.WithTimeout(a.ctx, revokedInventoryTimeout)
	defer cancel()
	list, err := c.Unfetched(ctx, wire.UnfetchedRequest{AllUsers: true})
	if err != nil { // the caller may have revoked its own token
		return
	}
	for _, user := range users {
		step := steps.ListUnfetchedOf(user).Labeled("See how to save or delete them")
		own := slices.DeleteFunc(slices.Clone(list.Results), func(r wire.UnfetchedResults) bool { return r.User != user })
		if len(own) > 0 {
			a.warn(suggest.Textf("%s leaves %s, which rc keeps until they are deleted", user, job.UnfetchedText(own)).With(step))
		} else if isIncomplete(list) && len(users) == 1 {
			a.warn(suggest.Textf("%s may have unfetched results on a host that has not listed them", user).With(step))
		}
	}
}

func (v *filesCmd) deleteUnfetched(a *app, cluster job.Cluster, q job.UnfetchedQuery, list *wire.UnfetchedList) error {
	if err := v.confirmUnfetched(a, list); err != nil {
		return err
	}
	done, err := cluster.DeleteUnfetched(a.ctx, q, list)
	for _, kept := range done.Kept {
		a.logf("%s", kept)
	}
	if len(list.Results) == 0 {
		a.logf("found no unfetched results")
	} else {
		a.logf("%s", done.Summary())
	}
	if err != nil && a.interrupted() {
		return a.endInterrupted("interrupted; a deletion that has begun continues")
	} else if err != nil {
		return err
	}
	if v.Output == table.FormatName {
		err = v.printUnfetched(a.stdout, &wire.UnfetchedList{Results: done.Deleted})
	} else {
		err = v.show(a.stdout, done, "", func() error { return nil })
	}
	if err == nil && len(done.Kept) > 0 {
		return &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: "some results were not deleted"}
	}
	return err
}

func (v *filesCmd) confirmUnfetched(a *app, list *wire.UnfetchedList) error {
	deletable := slices.DeleteFunc(slices.Clone(list.Results), func(r wire.UnfetchedResults) bool { return r.InUse })
	if v.Yes || len(deletable) == 0 {
		return nil
	}
	action := "permanently delete " + job.UnfetchedText(deletable)
	laterRank := strings.HasPrefix(v.Job, "j-") && deletable[0].JobID != v.Job // its directories are listed under rank 0
	if v.Host == "" && !laterRank {
		action += ", and purge the jobs whose results would remain on the controllers"
	}
	if !term.CanAsk() || !v.printsTable() { // ask only below the list
		return &failure.Usage{Text: "this would " + action + "; add --yes to confirm"}
	}
	yes, err := term.Confirm(a.ctx, "This will "+action+". Continue?")
	if err == nil && !yes {
		return errors.New("not confirmed, so nothing was deleted")
	}
	return err
}
