package web

import (
	"cmp"
	"context"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"path"
	"time"

	"rcd/client"
	"rcd/controller/turns"
	"rcd/internal/text/suggest"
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
	case errors.Is(err, errNoPage) && d.takesForm(r):
		http.Redirect(w, r, pageOfForm(r.URL), http.StatusSeeOther)
		return
	case errors.Is(err, errNoPage):
		status, p = http.StatusNotFound, problem{Title: "No such page", Text: "There is nothing at this address.", Back: "/"}
	case isRefusal:
		if status = refused.Status; status == http.StatusNotFound {
			p.Title, p.Jobs = "Not found", jobsOfSubject(r)
		}
		p.Steps = d.runnable(r, refused.Steps)
	case isOutage && outage.Replaying():
		status, p.Title = http.StatusServiceUnavailable, "A controller is replaying its log"
		p.Text = "Running jobs continue. Try again later, or run rc status to see the progress."
	case isOutage && outage.Code() == wire.CodeNoLeader:
		status, p.Title = http.StatusServiceUnavailable, "The cluster has no leader"
		p.Text = whyNoLeader(outage) + ". Running jobs are not affected, but services cannot be called. For details, run rc status."
	case errors.Is(err, errLeaderless):
		status, p.Title, p.Text = http.StatusServiceUnavailable, "The cluster has no leader", "Running jobs are not affected, but services cannot be called."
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

// runnable is visit.runnable for a request whose visit has ended.
func (d *dashboard) runnable(r *http.Request, steps []suggest.Step) []suggest.Step {
	if len(steps) == 0 {
		return nil
	}
	v, err := d.visitOf(r.Context(), r, false)
	if err != nil {
		return nil
	}
	defer v.Close()
	return v.runnable(steps)
}

// takesForm reports whether a form posts to the address of a request. After an error, that address stays
// in the browser, so people open it again.
func (d *dashboard) takesForm(r *http.Request) bool {
	post := r.Clone(r.Context())
	post.Method = http.MethodPost
	_, pattern := d.mux.Handler(post)
	return pattern != ""
}

// pageOfForm returns the path of the page whose form posts to an address.
func pageOfForm(action *url.URL) string {
	if action.Path == "/holds" {
		return "/holds/new"
	}
	return path.Dir(action.EscapedPath())
}

// jobsOfSubject returns the address of the jobs of the host, device or service that a request is about,
// or "". Jobs outlive these, and still link to them.
func jobsOfSubject(r *http.Request) template.URL {
	switch r.Pattern {
	case "GET /hosts/{name}", "GET /devices/{id}":
		return template.URL("/jobs?device=" + url.QueryEscape(cmp.Or(r.PathValue("name"), r.PathValue("id"))))
	case "GET /services/{name}":
		return namedLink(r.PathValue("name"))
	}
	return ""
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

// messageOf returns the text of an error for a page. Unlike client.Why, it leaves out the code and the steps of a refusal.
func messageOf(err error) string {
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Message != "" {
		return suggest.Detach(refused.Message, refused.Steps).Text
	}
	return client.Why(err)
}

// stepsOf returns the steps of a refusal that the person can take.
func (v *visit) stepsOf(err error) []suggest.Step {
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Message != "" {
		return v.runnable(refused.Steps)
	}
	return nil
}

// messageWithSteps is messageOf followed by stepsOf, for places that show only a text.
func (v *visit) messageWithSteps(err error) string {
	return suggest.Text(messageOf(err)).With(v.stepsOf(err)...).String()
}

// problem is the data of the page that reports an error.
type problem struct {
	Title, Text, Back string
	Steps             []suggest.Step
	Jobs              template.URL // see jobsOfSubject
	At                time.Time    // zero if the page updates itself, or cannot be reloaded
}

// backOf returns the path of the page from which a request came.
func backOf(r *http.Request) string {
	from, err := url.Parse(r.Referer())
	if err != nil || from.Host != r.Host || from.Path == r.URL.Path {
		return "/"
	}
	return from.RequestURI()
}
