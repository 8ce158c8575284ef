package web

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"rcd/client"
)

// refreshHeader marks the requests with which static/refresh.js updates an open page.
const refreshHeader = "Rc-Refresh"

var errLeaderless = errors.New("no controller knows a leader")

func isRefresh(r *http.Request) bool { return r.Header.Get(refreshHeader) != "" }

// refreshes reports whether the browser should keep refreshing a response with this status. It must
// not resubmit a form, repeat a download, or keep sending a token that was refused.
func refreshes(r *http.Request, status int) bool {
	p, isPage := pagesByPattern()[r.Pattern]
	if p.subject != nil && status >= http.StatusInternalServerError {
		return false // only the page's data could tell whether the failure is over
	}
	return isPage && status != http.StatusUnauthorized
}

func (v *visit) findJob() (any, error)   { return v.Job(v.ctx, v.r.PathValue("id")) }
func (v *visit) findArray() (any, error) { return v.Array(v.ctx, v.r.PathValue("id")) }

// show returns the handler of a page. If the cluster has no leader, the page shows the last state that a
// controller knows.
func (d *dashboard) show(p page) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		read, onlySubject := p.data, p.subject != nil && isRefresh(r)
		if onlySubject {
			read = p.subject
		}
		v, f, err := d.load(r, read, false)
		if staleHelps(err) && !onlySubject {
			v, f, err = d.load(r, read, true)
		}
		if err != nil {
			d.fail(w, r, err)
			return
		}
		defer v.Close()
		if onlySubject {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		out, err := v.renderInSlot(w)
		if err != nil {
			d.fail(w, r, err)
			return
		}
		d.render(out, r, http.StatusOK, p.template, f)
	}
}

// staleHelps reports whether a page that has failed with err could show the last known state.
func staleHelps(err error) bool {
	if outage, ok := errors.AsType[*client.OutageError](err); ok {
		return outage.StaleHelps()
	}
	return errors.Is(err, errLeaderless)
}

// load returns a page with the data from read. Unless it fails, the caller must close the visit.
func (d *dashboard) load(r *http.Request, read func(*visit) (any, error), stale bool) (*visit, frame, error) {
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	v, err := d.visitOf(ctx, r, stale)
	if err != nil {
		return nil, frame{}, err
	}
	f := d.frameOf(v)
	switch err = v.admit(pageBytes); {
	case err != nil:
	case stale:
		f.Data, err = read(v)
		f.Stale = v.staleState()
	default:
		f.Data, err = v.whileLed(read)
	}
	if err != nil {
		v.Close()
		return nil, frame{}, err
	}
	f.Title = v.title
	return v, f, nil
}

// frameOf returns the frame of a visit, without a title and data.
func (d *dashboard) frameOf(v *visit) frame {
	return frame{Person: v.name, Role: v.me.Role, SignOut: d.SignIn, Section: section(v.r.URL.Path), Query: v.r.URL.Query().Get("q")}
}

// whileLed calls read, but fails with errLeaderless as soon as it is known that there is no leader.
// Otherwise every page would take readTimeout during an outage, and open pages would fill the limiter.
func (v *visit) whileLed(read func(*visit) (any, error)) (any, error) {
	ctx, cancel := context.WithCancelCause(v.ctx)
	v.ctx = ctx
	var asking sync.WaitGroup
	asking.Go(func() {
		if s, err := v.RaftStatus(ctx, ""); err == nil && s.Leader == "" {
			cancel(errLeaderless)
		}
	})
	data, err := read(v)
	cancel(nil)
	asking.Wait()
	if errors.Is(context.Cause(ctx), errLeaderless) {
		return nil, errLeaderless // even if read succeeded, because it may have omitted parts
	}
	return data, err
}

// staleState says why a page shows the last known state, and when that was current.
type staleState struct {
	Why string
	At  time.Time
}

// staleState returns nil if the page has read no cluster state.
func (v *visit) staleState() *staleState {
	_, age, ok := v.StaleRead()
	if !ok {
		return nil
	}
	state := &staleState{Why: "The controllers have no leader.", At: v.now().Add(-age)}
	switch s, err := v.RaftStatus(v.ctx, ""); {
	case err != nil:
	case s.Replaying:
		state.Why = "A controller is replaying its log."
	case s.Leader != "":
		state.Why = "The leader " + s.Leader + " has not responded in time."
	}
	return state
}
