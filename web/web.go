package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/internal/turns"
	"rcd/model"
	"rcd/wire"
)

const (
	// pageTimeout limits the requests for one page. During an outage, a page then shows the last known
	// state.
	pageTimeout = 10 * time.Second
	// readTimeout limits how long a page waits for a leader before it shows that state.
	readTimeout = 3 * time.Second

	maxForm = 64 << 10
)

// Config configures the dashboard.
type Config struct {
	// Connect returns a client with these options, and the addresses of controllers. The dashboard closes it
	// after the request.
	Connect func(r *http.Request, o client.Options) (*client.Client, error)
	// SignIn: browsers send a token first. Otherwise, Connect sets it.
	SignIn bool
	// Submitter is the person for tokens without a name; may be "".
	Submitter string
	Logger    *slog.Logger
	// ServiceURL returns the address at which programs call a service, or "" if it is not known. If it is
	// nil, services are at the origin of the dashboard.
	ServiceURL func(*wire.Service) string
}

// New returns the handler of the dashboard. It serves the paths for which IsAPI returns false.
func New(config Config) http.Handler {
	d := &dashboard{Config: config, mux: http.NewServeMux(), protection: http.NewCrossOriginProtection()}
	d.limiter = turns.New(turns.Slots(), pageQueueWait, nil)
	d.templates = sync.OnceValue(d.parseTemplates) // at the first request, because rc ui may serve only the API
	for pattern, handler := range d.routes() {
		d.mux.HandleFunc(pattern, handler)
	}
	return d.protection.Handler(withHeaders(d.mux))
}

// Routes returns the sorted patterns of the dashboard's routes, in the syntax of http.ServeMux.
func Routes() []string { return slices.Sorted(maps.Keys(new(dashboard).routes())) }

// routes returns the handlers by pattern.
func (d *dashboard) routes() map[string]http.HandlerFunc {
	all := map[string]http.HandlerFunc{}
	for at, p := range map[string]page{
		"/{$}":           {"overview.html", (*visit).overview},
		"/jobs":          {"jobs.html", (*visit).jobs},
		"/jobs/{id}":     {"job.html", (*visit).job},
		"/arrays/{id}":   {"array.html", (*visit).array},
		"/devices":       {"devices.html", (*visit).devices},
		"/devices/{id}":  {"device.html", (*visit).device},
		"/hosts/{name}":  {"host.html", (*visit).host},
		"/users/{name}":  {"user.html", (*visit).user},
		"/usage":         {"usage.html", (*visit).usage},
		"/storage":       {"storage.html", (*visit).storage},
		"/cluster":       {"cluster.html", (*visit).cluster},
		"/holds/new":     {"hold.html", (*visit).newHold},
		"/{anything...}": {"", func(*visit) (any, error) { return nil, errNoPage }},
		"/search":        {"", (*visit).search},

		"/hosts/{name}/drain": {"drain.html", (*visit).confirmDrain},

		"/jobs/{id}/results":    {"files.html", (*visit).files},
		"/arrays/{id}/pictures": {"pictures.html", (*visit).pictures},

		"/services":        {"services.html", (*visit).services},
		"/services/{name}": {"service.html", (*visit).service},
	} {
		all["GET "+at] = d.show(p)
	}
	for at, act := range map[string]action{
		"/services/{name}/start":  (*visit).startService,
		"/services/{name}/stop":   (*visit).stopService,
		"/services/{name}/remove": (*visit).removeService,

		"/jobs/{id}/kill":      (*visit).kill,
		"/jobs/{id}/release":   (*visit).release,
		"/jobs/{id}/extend":    (*visit).extend,
		"/arrays/{id}/kill":    (*visit).killArray,
		"/devices/{id}/clear":  (*visit).clear,
		"/hosts/{name}/drain":  (*visit).drain,
		"/hosts/{name}/return": (*visit).undrain,
		"/holds":               (*visit).hold,
	} {
		all["POST "+at] = d.act(act)
	}
	all["GET /jobs/{id}/live"] = d.live((*visit).liveOutput)
	all["GET /jobs/{id}/output"] = d.download
	all["GET /jobs/{id}/results/download"] = d.result((*visit).sendDownload)
	all["GET /jobs/{id}/results/picture"] = d.result((*visit).sendPicture)
	all["GET /jobs/{id}/gpus"] = d.gpus
	all["GET /live"] = d.live((*visit).liveEvents)
	all["GET /static/{file}"] = asset
	all["GET /favicon.ico"] = http.RedirectHandler("/static/icon.svg", http.StatusMovedPermanently).ServeHTTP // for pages that name no icon
	all["POST /sign-in"] = d.signIn
	all["POST /sign-out"] = d.signOut
	return all
}

// IsAPI reports whether a path belongs to the API. The dashboard has all others.
func IsAPI(path string) bool {
	return strings.HasPrefix(path, "/v1/") || slices.Contains([]string{"/healthz", "/readyz", "/metrics", "/openapi.json"}, path)
}

type dashboard struct {
	Config
	mux        *http.ServeMux
	protection *http.CrossOriginProtection // from requests of other sites
	limiter    *turns.Limiter
	clock      client.Clock
	templates  func() map[string]*template.Template
}

// contentPolicy allows nothing from other origins, and no code or style inside a page.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

func withHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", contentPolicy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}

// visit is one request of a person.
type visit struct {
	*client.Client
	ctx   context.Context
	r     *http.Request
	me    wire.Whoami
	name  string           // submitter of the jobs of this person, or ""
	now   func() time.Time // of the cluster
	stale bool             // the page shows the last known state
	title string
	turn  *turns.Request

	serviceURL func(*wire.Service) string // see Config
}

// page is a template and the function that returns its data. It sets the title.
type page struct {
	template string
	data     func(*visit) (any, error)
}

// action changes something and returns the path of the page that shows the result.
type action func(*visit) (next string, err error)

var errNoPage = errors.New("no such page")

// redirect is returned instead of an error to show another page.
type redirect string

func (r redirect) Error() string { return "redirect to " + string(r) }

// visitOf returns the visit of a request. The caller closes it.
func (d *dashboard) visitOf(ctx context.Context, r *http.Request, stale bool) (*visit, error) {
	o := client.Options{Token: tokenOf(r), Stale: stale, Clock: &d.clock}
	if d.SignIn && o.Token == "" {
		return nil, &client.APIError{Status: http.StatusUnauthorized, Code: wire.CodeUnauthorized, Message: "sign in first"}
	}
	if r.Method == http.MethodGet {
		o.RetryTimeout = readTimeout
	}
	c, err := d.Connect(r, o)
	if err != nil {
		return nil, err
	}
	v := &visit{Client: c, ctx: ctx, r: r, now: d.clock.Now, stale: stale, serviceURL: d.ServiceURL}
	who, err := identify(ctx, c)
	if err != nil {
		c.Close()
		return nil, err
	}
	v.me, v.name = *who, cmp.Or(who.Name, d.Submitter)
	v.turn = d.limiter.Request(userOf(who), r.Pattern, "")
	return v, nil
}

// identify returns the person of a token, unless its role has no access to the dashboard.
func identify(ctx context.Context, c *client.Client) (*wire.Whoami, error) {
	who, err := c.Whoami(ctx)
	if err == nil && who.Role == model.RoleCaller.String() {
		return nil, &client.APIError{Status: http.StatusForbidden, Code: wire.CodeForbidden,
			Message: "A token with the caller role can only call services. To open one in a browser, run rc forward NAME."}
	}
	return who, err
}

// show returns the handler of a page. If the cluster has no leader, the page shows the last state that a
// controller knows.
func (d *dashboard) show(p page) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
		defer cancel()
		v, data, err := d.load(ctx, r, p, false)
		if outage, ok := errors.AsType[*client.OutageError](err); ok && outage.StaleHelps() {
			v, data, err = d.load(ctx, r, p, true)
		}
		if err != nil {
			d.fail(w, r, err)
			return
		}
		defer v.Close()
		f := frame{Title: v.title, Person: v.name, Role: v.me.Role, SignOut: d.SignIn, Section: section(r.URL.Path), Query: r.URL.Query().Get("q"), Data: data}
		if v.stale {
			f.Stale = v.staleNotice()
		}
		out, err := v.renderInSlot(w)
		if err != nil {
			d.fail(w, r, err)
			return
		}
		d.render(out, r, http.StatusOK, p.template, f)
	}
}

// staleNotice returns why a page shows the last known state, or "" if it shows no state.
func (v *visit) staleNotice() string {
	_, age, ok := v.StaleRead()
	if !ok {
		return ""
	}
	if s, err := v.RaftStatus(v.ctx, ""); err == nil && s.Replaying {
		return "A controller is replaying its log, so this page may be out of date. Running jobs are not affected."
	}
	return "The controllers have no leader. This page shows the state from " + duration(age) + " ago. Running jobs are not affected."
}

// load returns the data of a page, and the visit unless there is an error.
func (d *dashboard) load(ctx context.Context, r *http.Request, p page, stale bool) (*visit, any, error) {
	v, err := d.visitOf(ctx, r, stale)
	if err != nil {
		return nil, nil, err
	}
	var data any
	if err = v.admit(pageBytes); err == nil {
		data, err = p.data(v)
	}
	if err != nil {
		v.Close()
		return nil, nil, err
	}
	return v, data, nil
}

// act returns the handler of an action.
func (d *dashboard) act(do action) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxForm)
		ctx, cancel := context.WithTimeout(r.Context(), 2*pageTimeout)
		defer cancel()
		v, err := d.visitOf(ctx, r, false)
		if err == nil {
			defer v.Close()
			var next string
			if next, err = do(v); err == nil {
				http.Redirect(w, r, next, http.StatusSeeOther)
				return
			}
		}
		d.fail(w, r, err)
	}
}

// download sends the stored output of a job as a file.
func (d *dashboard) download(w http.ResponseWriter, r *http.Request) {
	v, err := d.visitOf(r.Context(), r, false)
	if err == nil {
		defer v.Close()
		id := r.PathValue("id")
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", id+".log"))
		err = v.Logs(v.ctx, id, patientWriter{w}, false)
	}
	// If output is missing, the file contains a line for each part.
	if err != nil && !errors.Is(err, client.ErrOutputMissing) && r.Context().Err() == nil {
		w.Header().Del("Content-Disposition")
		d.fail(w, r, err)
	}
}

// admin reports whether the person may change everything.
func (v *visit) admin() bool { return v.me.Role == model.RoleAdmin.String() }

// mine reports whether the person may change a job.
func (v *visit) mine(j *wire.Job) bool {
	return v.admin() || v.me.Role == model.RoleClient.String() && v.name != "" && v.name == j.Submitter
}
