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
	"rcd/controller/turns"
	"rcd/model"
	"rcd/wire"
)

const (
	// pageTimeout limits the reads for one page. Falling back to the last known state restarts it.
	pageTimeout = 10 * time.Second
	// readTimeout limits how long a page waits for a leader before it shows that state.
	readTimeout = 3 * time.Second
	// staleReadTimeout limits each read of that state. It exceeds the 3 s for which a status can wait
	// for a leader that has stopped responding.
	staleReadTimeout = 6 * time.Second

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

// pagesByPattern returns the pages by the patterns of their routes.
var pagesByPattern = sync.OnceValue(func() map[string]page {
	return map[string]page{
		"GET /{$}":           {template: "overview.html", data: (*visit).overview},
		"GET /jobs":          {template: "jobs.html", data: (*visit).jobs},
		"GET /jobs/{id}":     {template: "job.html", data: (*visit).job},
		"GET /arrays/{id}":   {template: "array.html", data: (*visit).array},
		"GET /devices":       {template: "devices.html", data: (*visit).devices},
		"GET /devices/{id}":  {template: "device.html", data: (*visit).device},
		"GET /hosts/{name}":  {template: "host.html", data: (*visit).host},
		"GET /users/{name}":  {template: "user.html", data: (*visit).user},
		"GET /usage":         {template: "usage.html", data: (*visit).usage},
		"GET /storage":       {template: "storage.html", data: (*visit).storage},
		"GET /cluster":       {template: "cluster.html", data: (*visit).cluster},
		"GET /holds/new":     {template: "hold.html", data: (*visit).newHold},
		"GET /{anything...}": {template: "", data: func(*visit) (any, error) { return nil, errNoPage }},
		"GET /search":        {template: "", data: (*visit).search},

		"GET /hosts/{name}/drain": {template: "drain.html", data: (*visit).confirmDrain},

		"GET /jobs/{id}/results":    {template: "files.html", data: (*visit).files, subject: (*visit).findJob},
		"GET /arrays/{id}/pictures": {template: "pictures.html", data: (*visit).pictures, subject: (*visit).findArray},

		"GET /services":        {template: "services.html", data: (*visit).services},
		"GET /services/{name}": {template: "service.html", data: (*visit).service},
	}
})

// routes returns the handlers by pattern.
func (d *dashboard) routes() map[string]http.HandlerFunc {
	all := map[string]http.HandlerFunc{}
	for pattern, p := range pagesByPattern() {
		all[pattern] = d.show(p)
	}
	for at, act := range map[string]action{
		"/services/{name}/start":  (*visit).startService,
		"/services/{name}/stop":   (*visit).stopService,
		"/services/{name}/remove": (*visit).removeService,

		"/jobs/{id}/kill":      (*visit).kill,
		"/jobs/{id}/release":   (*visit).release,
		"/jobs/{id}/extend":    orAgain((*visit).extend, "extend.html", (*visit).extendForm),
		"/arrays/{id}/kill":    (*visit).killArray,
		"/devices/{id}/clear":  (*visit).clear,
		"/hosts/{name}/drain":  (*visit).drain,
		"/hosts/{name}/return": (*visit).undrain,
		"/holds":               orAgain((*visit).hold, "hold.html", (*visit).holdForm),
	} {
		all["POST "+at] = d.act(act)
	}
	all["GET /jobs/{id}/live"] = d.live((*visit).liveOutput)
	all["GET /jobs/{id}/output"] = d.download
	all["GET /jobs/{id}/results/download"] = d.result((*visit).sendDownload)
	all["GET /jobs/{id}/results/picture"] = d.result((*visit).sendPicture)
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
	// subject is set if loading the page's data starts work on hosts. Such a page shows when it was
	// loaded, and a refresh calls only subject, to check that its job or array still exists.
	subject func(*visit) (any, error)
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
	if stale {
		o.RetryTimeout = staleReadTimeout
	} else if r.Method == http.MethodGet {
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
			if form, ok := errors.AsType[*rejectedForm](err); ok {
				f := d.frameOf(v)
				f.Title, f.Data = v.title, form.data
				d.render(w, r, form.status, form.template, f)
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
