package web

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

const (
	membersOnPage = 200
	// lastLinesTimeout limits how long a page waits for the output of hosts that do not respond.
	lastLinesTimeout = 3 * time.Second
)

// arrayPage shows an array with one page of its members.
type arrayPage struct {
	*wire.ArrayMembers
	Result  wire.ArrayState // the filter, or ""
	NoStop  string          // why the person cannot stop it, or ""
	Waiting *wire.JobView   // the first queued member
	Deleted bool            // the history no longer has all members
	// HasResults: the person owns the array, and its jobs can have results.
	HasResults bool
	Again      repeat // for the failed members
	// MissingLog is the log of the first member whose last line is missing, or nil.
	MissingLog *outputPanel
	pageLinks

	Columns    []column
	Unsorted   bool   // not all last lines could be read for the order
	sort       string // the key of a column
	descending bool
}

func (v *visit) array() (any, error) {
	id, q := v.r.PathValue("id"), v.r.URL.Query()
	p := &arrayPage{Result: wire.ArrayState(q.Get("result")), sort: cmp.Or(q.Get("sort"), byJob), descending: q.Get("order") == "desc"}
	var err error
	if p.sort == byJob && !p.descending {
		err = v.readByID(p, id, q.Get("cursor"))
	} else {
		from, _ := strconv.Atoi(q.Get("from"))
		err = v.readSorted(p, id, from)
	}
	if err != nil {
		return nil, err
	}
	a := &p.Array
	v.title, p.NoStop = a.ID, v.whyNoStop(&wire.Job{Submitter: a.Submitter})
	if i := slices.IndexFunc(p.Members, func(m wire.ArrayMember) bool { return m.LastLineMissing }); i >= 0 {
		p.MissingLog = new(v.accessToLog(p.Members[i].JobID))
	}
	owner := v.ownsBy(&wire.Job{Submitter: a.Submitter}, p.MissingLog)
	p.HasResults = owner && slices.ContainsFunc(p.Members, hasWork)
	if owner && a.Failed > 0 {
		p.Again = v.repeatOfFailed(a)
	}
	p.addColumns()
	if a.Queued > 0 { // the page is useful without it
		if next, err := v.ArrayMembers(v.ctx, id, client.MembersOptions{Result: wire.ArrayQueued, Limit: 1}); err == nil && len(next.Members) > 0 {
			p.Waiting, _ = v.JobView(v.ctx, next.Members[0].JobID)
		}
	}
	return p, nil
}

// accessToLog returns a panel without lines that says whether the log of a started job is private.
func (v *visit) accessToLog(id string) outputPanel {
	return v.output(outputPanel{Job: &wire.Job{ID: id, StartedAt: new(v.now())}}, 0)
}

func hasWork(m wire.ArrayMember) bool { return m.Work != nil && len(m.Work.Hosts) > 0 }

// readByID reads the page of members that begins at a cursor.
func (v *visit) readByID(p *arrayPage, id, cursor string) (err error) {
	o := client.MembersOptions{Result: p.Result, Cursor: cursor, Limit: membersOnPage, LastLines: true}
	ctx, cancel := context.WithTimeout(v.ctx, lastLinesTimeout)
	defer cancel()
	if p.ArrayMembers, err = v.ArrayMembers(ctx, id, o); err != nil && ctx.Err() != nil {
		o.LastLines = false
		if p.ArrayMembers, err = v.ArrayMembers(v.ctx, id, o); err == nil {
			for i := range p.Members {
				p.Members[i].LastLineMissing = p.Members[i].StartedAt != nil
			}
		}
	}
	if err != nil {
		return err
	}
	p.Deleted = cursor == "" && p.NextCursor == "" && len(p.Members) < selected(&p.Array, p.Result)
	p.addLinks(cursor)
	return nil
}

// address returns the address of the first page with the same filter and order, and with one parameter
// replaced. An empty value removes it.
func (p *arrayPage) address(name, value string) string {
	q := url.Values{"result": {string(p.Result)}}
	if p.sort != byJob {
		q.Set("sort", p.sort)
	}
	if p.descending {
		q.Set("order", "desc")
	}
	q.Set(name, value)
	maps.DeleteFunc(q, func(_ string, values []string) bool { return values[0] == "" })
	return (&url.URL{Path: pathOf("arrays", p.Array.ID), RawQuery: q.Encode()}).String()
}

// Filtered returns the address of the members with a result, or of all for "".
func (p *arrayPage) Filtered(result wire.ArrayState) string {
	return p.address("result", string(result))
}

// addColumns sets the headings of the table.
func (p *arrayPage) addColumns() {
	p.Columns = columnsOf(&p.Array)
	for i := range p.Columns {
		c, order := &p.Columns[i], ""
		if c.Key == p.sort && p.descending {
			c.Sorted = "descending"
		} else if c.Key == p.sort {
			c.Sorted, order = "ascending", "desc"
		}
		c.Link = (&arrayPage{ArrayMembers: p.ArrayMembers, Result: p.Result, sort: c.Key}).address("order", order)
	}
}

// selected returns the number of members with a result, or of all for "".
func selected(a *wire.Array, result wire.ArrayState) int {
	if result == "" {
		return a.Size
	}
	return a.Count(result)
}

// addLinks sets the addresses of the pages around the one at a cursor. Without a filter, the IDs are consecutive, so
// that the previous and the last page are known.
func (p *arrayPage) addLinks(cursor string) {
	link := func(cursor string) string { return p.address("cursor", cursor) }
	first, _ := model.ParseArrayID(p.Array.ID)
	if at, _ := model.ParseJobID(cursor); at > first {
		p.First = link("")
		if p.Result == "" && at > first+membersOnPage {
			p.Previous = link(model.JobID(at - membersOnPage))
		}
	}
	if p.NextCursor != "" {
		p.Next = link(p.NextCursor)
		if p.Result == "" {
			p.Last = link(model.JobID(first + uint64((p.Array.Size-1)/membersOnPage*membersOnPage)))
		}
	}
}

func (v *visit) killArray() (string, error) {
	id, submitter := v.r.PathValue("id"), v.name
	if submitter == "" { // a token without a name
		a, err := v.Array(v.ctx, id)
		if err != nil {
			return "", err
		}
		submitter = a.Submitter
	}
	_, err := v.KillArray(v.ctx, id, submitter)
	if errors.Is(err, client.ErrNotCancellable) { // the array has ended
		err = nil
	}
	return pathOf("arrays", id), err
}

// share is the part of an array's members that is in one state.
type share struct {
	State       wire.ArrayState
	From, Count int // From is the number of members in the shares before it
}

// sharesOf returns the shares that have members.
func sharesOf(a wire.Array) (shares []share) {
	from := 0
	for _, state := range wire.ArrayStates() {
		if n := a.Count(state); n > 0 {
			shares, from = append(shares, share{state, from, n}), from+n
		}
	}
	return shares
}
