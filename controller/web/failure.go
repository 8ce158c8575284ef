package web

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"rcd/client"
	"rcd/controller/turns"
	"rcd/wire"
)

// fail shows an error as a page.
func (d *dashboard) fail(w http.ResponseWriter, r *http.Request, err error) {
	p := problem{Title: "Request failed", Text: messageOf(err), Back: backOf(r)}
	status := http.StatusInternalServerError
	next, isRedirect := errors.AsType[redirect](err)
	refused, isRefusal := errors.AsType[*client.APIError](err)
	outage, isOutage := errors.AsType[*client.OutageError](err)
	switch {
	case isOutage && outage.Unknown:
		status, p.Title = http.StatusGatewayTimeout, "The outcome is unknown"
		p.Text = "No controller has confirmed the request. It may have taken effect, so check before you repeat it."
	case isRedirect:
		http.Redirect(w, r, string(next), http.StatusSeeOther)
		return
	case isRefusal && refused.Status == http.StatusUnauthorized && d.SignIn:
		form := signInForm{Next: r.URL.RequestURI(), Wrong: tokenOf(r) != ""}
		if r.Method != http.MethodGet {
			form.Next = "/"
		}
		d.render(w, r, http.StatusUnauthorized, "sign-in.html", frame{Title: "Sign in", Section: section(r.URL.Path), Data: form})
		return
	case errors.Is(err, errNoPage):
		status, p = http.StatusNotFound, problem{Title: "No such page", Text: "There is nothing at this address.", Back: "/"}
	case isRefusal:
		if status = refused.Status; status == http.StatusNotFound {
			p.Title = "Not found"
		}
	case isOutage && outage.Replaying():
		status, p.Title = http.StatusServiceUnavailable, "A controller is replaying its log"
		p.Text = "Running jobs continue. Try again later, or run rc status to see the progress."
	case isOutage && outage.Code() == wire.CodeNoLeader:
		status, p.Title = http.StatusServiceUnavailable, "The cluster has no leader"
		p.Text = whyNoLeader(outage) + ". Running jobs are not affected. For details, run rc status."
	case errors.Is(err, errLeaderless):
		status, p.Title, p.Text = http.StatusServiceUnavailable, "The cluster has no leader", "Running jobs are not affected."
	case errors.Is(err, turns.ErrBusy), isOutage && outage.Code() == wire.CodeOverloaded:
		status, p.Title = http.StatusServiceUnavailable, "The controller is busy"
		p.Text = "It is receiving more requests than it can serve. Try again in a few seconds. Running jobs are not affected."
		w.Header().Set("Retry-After", retrySeconds)
		if r.Method == http.MethodGet {
			w.Header().Set("Refresh", retrySeconds)
		}
	case errors.Is(err, context.Canceled) && r.Context().Err() != nil:
		status = http.StatusServiceUnavailable // the browser is gone, or the controller is stopping
	case errors.Is(err, client.ErrUnreachable), errors.Is(err, context.DeadlineExceeded):
		status, p.Title = http.StatusServiceUnavailable, "No controller is responding"
	default:
		d.Logger.Warn("dashboard request failed", "path", r.URL.Path, "err", err)
	}
	if r.Method == http.MethodGet && !refreshes(r, status) {
		p.At = d.clock.Now()
	}
	d.render(w, r, status, "error.html", frame{Title: p.Title, Section: section(r.URL.Path), Data: p})
}

// whyNoLeader returns a controller's own explanation. One that has restarted without a quorum has no
// state to show, but names the missing controllers.
func whyNoLeader(outage *client.OutageError) string {
	for _, f := range outage.Failures {
		if hasCode(f.Err, wire.CodeNoLeader) {
			return messageOf(f.Err)
		}
	}
	return "A quorum of the controllers must be running and connected"
}

// messageOf returns the text of an error for a page. Unlike client.Why, it leaves out the code of a refusal.
func messageOf(err error) string {
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Message != "" {
		return refused.Message
	}
	return client.Why(err)
}

// problem is the data of the page that reports an error.
type problem struct {
	Title, Text, Back string
	At                time.Time // zero if the page updates itself, or cannot be reloaded
}

// backOf returns the path of the page from which a request came.
func backOf(r *http.Request) string {
	from, err := url.Parse(r.Referer())
	if err != nil || from.Host != r.Host || from.Path == r.URL.Path {
		return "/"
	}
	return from.RequestURI()
}
