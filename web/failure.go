package web

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"rcd/client"
	"rcd/internal/turns"
	"rcd/wire"
)

// fail shows an error as a page.
func (d *dashboard) fail(w http.ResponseWriter, r *http.Request, err error) {
	f := frame{Title: "Request failed", Section: section(r.URL.Path), Data: problem{Text: client.Why(err), Back: backOf(r)}}
	status := http.StatusInternalServerError
	next, isRedirect := errors.AsType[redirect](err)
	refused, isRefusal := errors.AsType[*client.APIError](err)
	outage, isOutage := errors.AsType[*client.OutageError](err)
	switch {
	case isOutage && outage.Unknown:
		status, f.Title = http.StatusGatewayTimeout, "The outcome is unknown"
		f.Data = problem{f.Title, "No controller has confirmed the request. It may have taken effect, so check before you repeat it.", backOf(r)}
	case isRedirect:
		http.Redirect(w, r, string(next), http.StatusSeeOther)
		return
	case isRefusal && refused.Status == http.StatusUnauthorized && d.SignIn:
		f.Title = "Sign in"
		form := signInForm{Next: r.URL.RequestURI(), Wrong: tokenOf(r) != ""}
		if r.Method != http.MethodGet {
			form.Next = "/"
		}
		f.Data = form
		d.render(w, r, http.StatusUnauthorized, "sign-in.html", f)
		return
	case errors.Is(err, errNoPage):
		status, f.Title = http.StatusNotFound, "No such page"
		f.Data = problem{Text: "There is nothing at this address.", Back: "/"}
	case isRefusal:
		if status = refused.Status; status == http.StatusNotFound {
			f.Title = "Not found"
		}
		f.Data = problem{Text: refused.Message, Back: backOf(r)}
	case isOutage && outage.Replaying():
		status, f.Title = http.StatusServiceUnavailable, "A controller is replaying its log"
		f.Data = problem{Text: "Running jobs continue. Try again later, or run rc status to see the progress.", Back: backOf(r)}
	case isOutage && outage.Code() == wire.CodeNoLeader:
		status, f.Title = http.StatusServiceUnavailable, "The cluster has no leader"
		f.Data = problem{Text: "A quorum of the controllers must be running and connected. Run rc status to see which are missing.", Back: backOf(r)}
	case errors.Is(err, turns.ErrBusy), isOutage && outage.Code() == wire.CodeOverloaded:
		status, f.Title = http.StatusServiceUnavailable, "The controller is busy"
		f.Data = problem{f.Title, "It is receiving more requests than it can serve. Try again in a few seconds. Running jobs are not affected.", backOf(r)}
		w.Header().Set("Retry-After", retrySeconds)
		if r.Method == http.MethodGet {
			w.Header().Set("Refresh", retrySeconds)
		}
	case errors.Is(err, context.Canceled) && r.Context().Err() != nil:
		status = http.StatusServiceUnavailable // the browser is gone, or the controller is stopping
	case errors.Is(err, client.ErrUnreachable), errors.Is(err, context.DeadlineExceeded):
		status, f.Title = http.StatusServiceUnavailable, "No controller is responding"
	default:
		d.Logger.Warn("dashboard request failed", "path", r.URL.Path, "err", err)
	}
	d.render(w, r, status, "error.html", f)
}

// messageOf returns the text of an error for a page. Unlike client.Why, it leaves out the code of a refusal.
func messageOf(err error) string {
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Message != "" {
		return refused.Message
	}
	return client.Why(err)
}

// problem is the data of the page that reports an error.
type problem struct{ Title, Text, Back string }

// backOf returns the path of the page from which a request came.
func backOf(r *http.Request) string {
	from, err := url.Parse(r.Referer())
	if err != nil || from.Host != r.Host || from.Path == r.URL.Path {
		return "/"
	}
	return from.RequestURI()
}
