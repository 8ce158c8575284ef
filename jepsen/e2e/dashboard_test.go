package e2e

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"rcd/controller/web"
	"rcd/wire"
)

// visitor uses the dashboard as a browser without JavaScript does.
type visitor struct {
	t      *testing.T
	origin string
	trust  *tls.Config // nil without TLS
	http   *http.Client
}

func newVisitor(t *testing.T, origin string, trust *tls.Config) *visitor {
	jar, _ := cookiejar.New(nil) // it cannot fail
	v := &visitor{t, origin, trust, &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: trust}, Timeout: time.Minute}}
	v.http.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		for _, cookie := range next.Response.Cookies() {
			if trust != nil && !cookie.Secure {
				t.Errorf("a browser would send the cookie %s without TLS", cookie.Name)
			}
		}
		return nil
	}
	t.Cleanup(v.http.CloseIdleConnections)
	return v
}

// request follows redirects, and returns the last page. It reports another status than the wanted one.
func (v *visitor) request(method, path string, form url.Values, want int) string {
	v.t.Helper()
	r, err := http.NewRequestWithContext(v.t.Context(), method, v.origin+path, strings.NewReader(form.Encode()))
	if err != nil {
		v.t.Error(err)
		return ""
	}
	if method == http.MethodPost {
		r.Header.Set("Origin", v.origin)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	resp, err := v.http.Do(r)
	if err != nil {
		v.t.Error(err)
		return ""
	}
	page, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != want {
		v.t.Errorf("%s %s: %s, want %d: %v\n%s", method, path, resp.Status, want, err, page)
	}
	return string(page)
}

func (v *visitor) get(path string) string {
	v.t.Helper()
	return v.request(http.MethodGet, path, nil, http.StatusOK)
}

func (v *visitor) signIn(token string) {
	v.t.Helper()
	v.request(http.MethodGet, "/", nil, http.StatusUnauthorized)
	v.request(http.MethodPost, "/sign-in", url.Values{"token": {token}, "next": {"/"}}, http.StatusOK)
}

// form returns the preset fields of a form on a page.
func (v *visitor) form(page, action string) url.Values {
	v.t.Helper()
	_, form, found := strings.Cut(v.get(page), `method="post" action="`+action+`"`)
	if !found {
		v.t.Fatalf("%s has no form for %s", page, action)
	}
	form, _, _ = strings.Cut(form, "</form>")
	fields := url.Values{}
	for _, field := range regexp.MustCompile(`<input[^>]* name="(\w+)"[^>]* value="([^"]*)"`).FindAllStringSubmatch(form, -1) {
		fields.Set(field[1], html.UnescapeString(field[2]))
	}
	return fields
}

// submit sends a form of a page, and returns the next page.
func (v *visitor) submit(page, action string) string {
	v.t.Helper()
	return v.request(http.MethodPost, action, v.form(page, action), http.StatusOK)
}

// listen opens a WebSocket, and returns a function that waits for a message that contains a text.
func (v *visitor) listen(path string) (await func(text string)) {
	v.t.Helper()
	config, err := websocket.NewConfig("ws"+strings.TrimPrefix(v.origin, "http")+path, v.origin)
	if err != nil {
		v.t.Fatal(err)
	}
	config.TlsConfig = v.trust
	for _, cookie := range v.http.Jar.Cookies(config.Origin) {
		config.Header.Add("Cookie", cookie.String())
	}
	socket, err := config.DialContext(v.t.Context())
	if err != nil {
		v.t.Fatal(err)
	}
	v.t.Cleanup(func() { _ = socket.Close() })
	return func(text string) {
		v.t.Helper()
		var message string
		for err := socket.SetDeadline(time.Now().Add(time.Minute)); !strings.Contains(message, text); err = websocket.Message.Receive(socket, &message) {
			if err != nil {
				v.t.Fatalf("%s has sent no message with %q: %v", path, text, err)
			}
		}
	}
}

// subjects are one of each thing that has a page, with a user as their owner.
type subjects struct{ user, job, array string }

// createSubjects leaves the devices free.
func (d *desk) createSubjects(user string) subjects {
	const script = `echo 0.93 > score; printf 'GIF89a\1\0\1\0\0\0\0' > loss.gif; echo trained {seed}`
	s := subjects{user: user, array: d.rc(0, "", "run", "--detach", "--each", "seed=1,2", "--results", ".", "--", "sh", "-c", script)}
	s.job = "j-" + strings.TrimPrefix(s.array, "a-")
	d.rc(0, "", "wait", s.array)
	d.rc(0, "", "service", "set", "llm", "--detach", "--", "sleep", "600")
	d.rc(0, "", "service", "stop", "llm")
	return s
}

// usesEverything loads each route of the dashboard as a user without special rights, uses forms, and receives
// the messages of both WebSockets.
func (v *visitor) usesEverything(s subjects) {
	v.t.Helper()
	job, array := "/jobs/"+s.job, "/arrays/"+s.array
	type page struct{ path, text string }
	pages := map[string]page{
		"/{$}":                        {"/", "Your jobs"},
		"/jobs":                       {"/jobs", s.array},
		"/search":                     {"/search?q=trained", s.array},
		"/jobs/{id}":                  {job, "rc again " + s.job},
		"/jobs/{id}/output":           {job + "/output", "trained 1"},
		"/jobs/{id}/results":          {job + "/results", "0.93"},
		"/jobs/{id}/results/download": {job + "/results/download?path=score", "0.93"},
		"/jobs/{id}/results/picture":  {job + "/results/picture?path=loss.gif", "GIF89a"},
		"/arrays/{id}":                {array, "trained 2"},
		"/arrays/{id}/pictures":       {array + "/pictures", "loss.gif"},
		"/services":                   {"/services", "llm"},
		"/services/{name}":            {"/services/llm", "stopped"},
		"/devices":                    {"/devices", "gpu0"},
		"/devices/{id}":               {"/devices/box:gpu0", "Recent jobs"},
		"/hosts/{name}":               {"/hosts/box", "gpu0"},
		"/users/{name}":               {"/users/" + s.user, s.array},
		"/holds/new":                  {"/holds/new", "Hold it"},
		"/usage":                      {"/usage", s.user},
		"/storage":                    {"/storage", "box"},
		"/cluster":                    {"/cluster", "leader"},
		"/static/{file}":              {"/static/app.js", "import"},
		"/favicon.ico":                {"/favicon.ico", "<svg"},
	}
	for _, route := range web.Routes() {
		pattern, isGet := strings.CutPrefix(route, "GET ")
		switch p, known := pages[pattern]; {
		case !isGet, strings.HasSuffix(pattern, "/live"): // below
		case pattern == "/{anything...}":
			v.request(http.MethodGet, "/nothing", nil, http.StatusNotFound)
		case pattern == "/hosts/{name}/drain":
			v.request(http.MethodGet, "/hosts/box/drain", nil, http.StatusForbidden)
		case !known:
			v.t.Errorf("add an address for the route %s to this test", route)
		default:
			if got := v.get(p.path); !strings.Contains(got, p.text) {
				v.t.Errorf("%s does not contain %q:\n%s", p.path, p.text, got)
			}
		}
	}
	v.listen(job + "/live")("trained 1")
	awaitEvent := v.listen("/live")
	awaitEvent(`"others"`)
	hold := jobOfPage(v.submit("/holds/new", "/holds"))
	v.submit("/jobs/"+hold, "/jobs/"+hold+"/release")
	awaitEvent(`"change"`)
}

// jobOfPage returns the ID of the job whose page this is.
func jobOfPage(page string) string {
	return strings.TrimPrefix(regexp.MustCompile(`<title>j-\d+`).FindString(page), "<title>")
}

// personalDesk returns a desk with a new token for a name, and the token.
func (c *Cluster) personalDesk(t *testing.T, role, name string) (*desk, string) {
	d := c.desk(t)
	token := d.rc(0, "", "token", "create", "--role", role, "--name", name, "--secret")
	d.env = []string{"RC_TOKEN=" + token}
	return d, token
}

// visitThroughRcUI runs rc ui until the test ends, and opens the address that it prints.
func (d *desk) visitThroughRcUI() *visitor {
	d.t.Helper()
	cmd, _, stderr := d.RC(d.t.Context(), "ui", "-o", "jsonl")
	cmd.Env, cmd.Stdout = append(cmd.Env, d.env...), nil
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		d.t.Fatal(err)
	}
	var access struct{ Address, Controller string }
	if err := json.NewDecoder(out).Decode(&access); err != nil {
		d.t.Fatalf("rc ui: %v, %v\n%s", err, cmd.Wait(), stderr)
	}
	d.t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	v := newVisitor(d.t, access.Controller, nil)
	v.get(strings.TrimPrefix(access.Address, access.Controller))
	return v
}

func TestTheDashboardWorksAfterSingleSignOn(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	admin, zoe := c.desk(t), c.ownMachine(t)
	p, link := admin.addIssuer()
	zoe.signIn(p, "zoe", "logged in as zoe (client)", link)
	s := zoe.createSubjects("zoe")

	zoe.ageSignIn(-time.Hour) // so rc ui has to refresh it
	local := zoe.visitThroughRcUI()
	local.usesEverything(s)
	if p.refreshes.Load() == 0 {
		t.Error("rc ui has not refreshed the sign-in")
	}

	login, err := os.ReadFile(filepath.Join(zoe.dir, "logins.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	direct := newVisitor(t, c.Leader().URL, nil)
	if page := direct.request(http.MethodPost, "/sign-in", url.Values{"token": {link}}, http.StatusUnauthorized); !strings.Contains(page, "rc login CODE") {
		t.Errorf("the issuer's join code is not explained:\n%s", page)
	}
	direct.signIn(string(regexp.MustCompile(wire.TokenPrefix + `[a-z2-7]{26}`).Find(login)))
	direct.usesEverything(s)

	admin.rc(0, "", "token", "revoke", "zoe")
	direct.request(http.MethodGet, "/", nil, http.StatusUnauthorized)
}

// repeat sends a form three times, first twice at once. It returns the page after each request.
func (v *visitor) repeat(page, action string, between func()) (next [3]string) {
	v.t.Helper()
	fields := v.form(page, action)
	var overlapping sync.WaitGroup
	for i := range 2 {
		overlapping.Go(func() { next[i] = v.request(http.MethodPost, action, fields, http.StatusOK) })
	}
	overlapping.Wait()
	between()
	next[2] = v.request(http.MethodPost, action, fields, http.StatusOK)
	return next
}

func TestEachFormOfTheDashboardCanBeSentAgain(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	ann, token := c.personalDesk(t, "admin", "ann")
	v := newVisitor(t, c.Leader().URL, nil)
	v.signIn(token)
	atOnce := func() {}
	awaitEnd := func(id, text string) func() {
		return func() {
			c.Eventually("the end of "+id, func() error {
				if out := ann.rc(0, "", "describe", id); !strings.Contains(out, text) {
					return errors.New(out)
				}
				return nil
			})
		}
	}

	pages := v.repeat("/holds/new", "/holds", atOnce)
	id := jobOfPage(pages[0])
	if id != jobOfPage(pages[1]) || id != jobOfPage(pages[2]) {
		t.Errorf("the form has created the holds %s, %s and %s", id, jobOfPage(pages[1]), jobOfPage(pages[2]))
	}
	hold := "/jobs/" + id
	v.repeat(hold, hold+"/extend", atOnce)
	var view wire.JobView
	if err := c.read(c.Leader(), "/v1"+hold, &view); err != nil || view.Job.MaxRuntimeSeconds != 3*3600 {
		t.Errorf("the limit is %d s, want 2 h and 1 h more: %v", view.Job.MaxRuntimeSeconds, err)
	}
	v.repeat(hold, hold+"/release", awaitEnd(id, "released"))

	v.repeat("/hosts/box/drain", "/hosts/box/drain", atOnce) // the next jobs stay queued, and so end immediately
	job := "/jobs/" + ann.rc(0, "", "run", "--detach", "--", "true")
	v.repeat(job, job+"/kill", atOnce)
	array := "/arrays/" + ann.rc(0, "", "run", "--detach", "--each", "n=1,2", "--", "echo", "{n}")
	v.repeat(array, array+"/kill", atOnce)
	ann.rc(0, "", "service", "set", "llm", "--detach", "--", "sleep", "600")
	for _, verb := range []string{"stop", "start", "remove"} {
		v.repeat("/services/llm", "/services/llm/"+verb, atOnce)
	}
	if jobs := strings.Fields(ann.rc(0, "", "jobs", "--name", "llm", "-o", "name")); len(jobs) != 2 {
		t.Errorf("the service has had the jobs %v, want one for its creation and one for its start", jobs)
	}
	v.repeat("/hosts/box", "/hosts/box/return", atOnce)

	const device = "/devices/box:gpu1"
	if status, body, err := c.Do(c.Leader(), http.MethodPost, "/v1"+device+"/fault", "", []byte(`{"reason":"XID 79"}`)); status != http.StatusOK {
		t.Fatalf("fault: %d %s %v", status, body, err)
	}
	v.repeat(device, device+"/clear", atOnce)
}
