package web

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"rcd/client"
	"rcd/wire"
)

const token = "rc_0123456789abcdef"

// fakeAPI responds like a controller with some devices and jobs.
type fakeAPI struct {
	bodies   map[string]any // by path
	noLeader bool           // only stale reads work
	posted   []string
	// change, if set, receives each POST. It returns the code with which the change is refused, or "".
	change func(r *http.Request) (code string)
}

// badRequest is a body that the API sends as a refusal with this message.
type badRequest string

func (f *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	send := func(status int, body any) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set(wire.HeaderInstance, "1")
		w.Header().Set(wire.HeaderVersion, "0.11.0")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body)
	}
	body, known := f.bodies[r.URL.Path]
	if byQuery, ok := body.(func(url.Values) any); ok {
		body = byQuery(r.URL.Query())
	}
	refusal, refused := body.(badRequest)
	switch {
	case r.Header.Get("Authorization") != "Bearer "+token:
		send(401, wire.Error{Code: wire.CodeUnauthorized, Message: "the token is invalid"})
	case r.Method == http.MethodPost && r.URL.Path == "/v1/volumes:list" && known:
		send(200, body)
	case r.Method == http.MethodPost && f.change != nil:
		if code := f.change(r); code != "" {
			send(409, wire.Error{Code: code, Message: "the change is refused"})
			return
		}
		send(200, struct{}{})
	case r.Method == http.MethodPost:
		f.posted = append(f.posted, r.URL.Path)
		send(200, struct{}{})
	case refused:
		send(400, wire.Error{Code: wire.CodeBadRequest, Message: string(refusal)})
	case !known:
		send(404, wire.Error{Code: wire.CodeNotFound, Message: "no such " + r.URL.Path})
	case f.noLeader && r.URL.Query().Get("stale") == "" && !strings.HasSuffix(r.URL.Path, "whoami") && !strings.HasSuffix(r.URL.Path, "status"):
		w.Header().Set("Retry-After", "30")
		send(503, wire.Error{Code: wire.CodeNoLeader, Message: "the cluster has no leader"})
	default:
		if r.URL.Query().Get("stale") != "" {
			w.Header().Set(wire.HeaderAge, "7000")
		}
		send(200, body)
	}
}

var now = time.Now().UTC().Truncate(time.Second)

// resetNow is for a test that expects exact ages, which grow while earlier tests run.
func resetNow() { now = time.Now().UTC().Truncate(time.Second) }

func at(d time.Duration) *time.Time {
	t := now.Add(d)
	return &t
}

// lab returns the responses for some devices on each of some hosts, with jobs of the last hours.
func lab(hosts, devices, jobs int) map[string]any {
	var views []wire.DeviceView
	var machines []wire.Host
	timeline := wire.Timeline{From: now.Add(-12 * time.Hour), Now: now, To: now.Add(4 * time.Hour)}
	perLane := max(jobs/(hosts*devices), 1)
	number := 0
	for h := range hosts {
		host := wire.Host{Name: fmt.Sprintf("box%d", h), State: wire.HostReady, LastContactAt: now}
		for d := range devices {
			id := fmt.Sprintf("%s:gpu%d", host.Name, d)
			host.Devices = append(host.Devices, id)
			view := wire.DeviceView{Device: wire.Device{ID: id, Host: host.Name, Name: fmt.Sprintf("gpu%d", d), State: "busy", LastHeartbeatAt: now}, Holder: "ann", JobID: "j-1", Kind: "job"}
			lane := wire.DeviceTimeline{DeviceID: id}
			for i := range perLane {
				number++
				start := timeline.From.Add(time.Duration(i) * 12 * time.Hour / time.Duration(perLane))
				end := start.Add(11 * time.Hour / time.Duration(perLane))
				lane.Periods = append(lane.Periods, wire.Period{Kind: wire.PeriodJob, Start: start, End: &end, JobID: fmt.Sprintf("j-%d", number), Submitter: []string{"ann", "<b>bob"}[i%2]})
			}
			timeline.Devices = append(timeline.Devices, lane)
			views = append(views, view)
		}
		machines = append(machines, host)
	}
	views[0].Device.State, views[0].QuarantineReason = "unhealthy", "XID 79"
	job := wire.Job{
		ID: "j-1", Kind: "job", Command: []string{"python", "train.py", "<script>"}, Submitter: "ann", State: "running", DeviceID: "box0:gpu0",
		SubmittedAt: *at(-time.Hour), StartedAt: at(-time.Hour), MaxRuntimeSeconds: 7200, EnvNames: []string{"HOME"},
	}
	queued := job
	queued.ID, queued.State, queued.StartedAt, queued.DeviceID, queued.Selector, queued.QueuedAt = "j-2", "queued", nil, "", "vram", at(-time.Minute)
	waiting := wire.JobView{Job: queued, QueuePosition: 1, Waiting: &wire.Waiting{
		Reasons: []wire.WaitReason{{Code: wire.WaitDeviceBusy, Message: "all 2 GPUs are busy"}}, ExpectedStart: wire.ExpectedStart{Latest: at(time.Hour), After: "j-1"},
	}}
	return map[string]any{
		"/v1/whoami":           wire.Whoami{Role: "admin", Name: "ann"},
		"/v1/timeline":         timeline,
		"/v1/devices":          views,
		"/v1/hosts":            machines,
		"/v1/hosts/box0/drain": wire.DrainPlan{},
		"/v1/queue":            wire.Queue{Total: 1, Jobs: []wire.JobView{waiting}},
		"/v1/jobs":             wire.JobList{Jobs: []wire.Job{queued, job}},
		"/v1/jobs/j-1":         wire.JobView{Job: job},
		"/v1/jobs/j-2":         waiting,
		"/v1/status": wire.Status{
			Health: wire.Degraded, Node: "c1", Leader: "c1", Controllers: wire.Quorum{Voters: 3, Reachable: 3, Needed: 2}, Queued: 1,
			Devices:  wire.DeviceCounts{Total: hosts * devices, Busy: hosts * devices},
			Problems: []wire.Problem{{Code: "device_quarantined", Headline: "box0:gpu0 is out of service", Message: "box0:gpu0 is out of service: XID 79", Devices: []string{"box0:gpu0"}}},
			Changes:  []wire.StatusChange{{At: *at(-time.Minute), Message: "controller c1 became leader"}},
		},
		"/v1/usage":                      wire.Usage{From: *at(-48 * time.Hour), To: now, By: "user", Rows: []wire.UsageRow{{Name: "ann", DeviceSeconds: 7200, Jobs: 2, DailySeconds: []int64{3600, 3600, 0}}}},
		"/v1/quotas":                     []wire.Quota{{QuotaRequest: wire.QuotaRequest{User: "*", Devices: new(int64(4))}}, {QuotaRequest: wire.QuotaRequest{User: "ann"}, InUse: 1}},
		"/v1/why/j-1":                    wire.Why{ID: "j-1", Steps: []wire.WhyStep{{Time: now, Text: "ann submitted j-1"}}},
		"/v1/devices/box0:gpu0/describe": wire.Describe{DeviceView: views[0], Labels: []wire.Label{{Key: "vram", Value: "80G"}}, RecentJobs: []wire.Job{job}},
		"/v1/raft/status":                wire.RaftStatus{Node: "c1", Leader: "c1", Term: 2, LastLog: 10},
		"/v1/raft/peers":                 wire.RaftPeers{Peers: []wire.RaftPeer{{ID: "c1", Leader: true, Voter: true, Reachable: true, LastLog: 10, Applied: 9}, {ID: "c2", Voter: true}}},
		"/v1/raft/log":                   wire.RaftLog{Entries: []wire.RaftEntry{{Index: 9, Kind: "job.enqueue", Summary: "j-1", Time: now.Format(time.RFC3339)}}},
		"/v1/members":                    wire.Members{Members: []wire.Member{{ID: "c1", Build: "v1-abc"}}},
	}
}

// browser opens pages of a dashboard in front of an API.
type browser struct {
	*testing.T
	http *http.Client
	url  string
}

func open(t *testing.T, api *fakeAPI, signIn bool) *browser {
	t.Helper()
	controller := httptest.NewServer(api)
	t.Cleanup(controller.Close)
	pages := httptest.NewServer(New(Config{SignIn: signIn, Logger: slog.New(slog.DiscardHandler), Connect: func(_ *http.Request, o client.Options) (*client.Client, error) {
		if o.Controllers = []string{controller.URL}; !signIn {
			o.Token = token
		}
		return client.New(o)
	}}))
	t.Cleanup(pages.Close)
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &browser{t, &http.Client{Jar: jar, Transport: &http.Transport{DisableCompression: true}}, pages.URL}
}

// get returns the status and the body of a page.
func (b *browser) get(path string) (int, string) {
	b.Helper()
	resp, err := b.http.Get(b.url + path)
	return b.read(resp, err)
}

func (b *browser) post(path string, form url.Values) (int, string) {
	b.Helper()
	resp, err := b.http.PostForm(b.url+path, form)
	return b.read(resp, err)
}

func (b *browser) read(resp *http.Response, err error) (int, string) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		b.Fatal(err)
	}
	return resp.StatusCode, string(raw)
}

func TestEveryPageShowsItsDataAndEscapesIt(t *testing.T) {
	b := open(t, &fakeAPI{bodies: lab(2, 2, 8)}, false)
	for path, wants := range map[string][]string{
		"/":                  {"Needs attention", "Return to service", "all 2 GPUs are busy", "1 GPU", "c1 became leader"},
		"/?back=24h":         {`aria-current="true">24h`},
		"/jobs":              {"j-1", "train.py"},
		"/jobs?q=TRAIN":      {"j-2"},
		"/jobs/j-1":          {"python train.py", "HOME", "Stop j-1", "ann submitted j-1", "Ends by", `id="gpus" hidden`},
		"/jobs/j-2":          {"Why it is waiting", "Starts by", "The job has not started."},
		"/devices":           {"box1", "XID 79"},
		"/devices/box0:gpu0": {"vram", "Out of service: XID 79", "Return to service"},
		"/hosts/box0":        {`href="/hosts/box0/drain"`},
		"/hosts/box0/drain":  {"Drain box0", "may be incomplete"},
		"/users/ann":         {"2.0", "Median wait", "1 of 4"},
		"/usage":             {"device hours since", "Device hours per day"},
		"/cluster":           {"unreachable", "v1-abc", "job.enqueue"},
		"/holds/new":         {"Hold a device"},
	} {
		status, page := b.get(path)
		if status != 200 {
			t.Errorf("%s: status %d\n%s", path, status, page)
			continue
		}
		for _, want := range wants {
			if !strings.Contains(page, want) {
				t.Errorf("%s does not contain %q", path, want)
			}
		}
		if strings.Contains(page, "<b>bob") || strings.Contains(page, "<script>") {
			t.Errorf("%s contains text of users as HTML", path)
		}
	}
	for path, want := range map[string]int{"/nothing": 404, "/jobs/j-9": 404, "/hosts/none": 404, "/static/app.js": 200, "/static/colours.css": 200, "/static/none": 404} {
		if status, _ := b.get(path); status != want {
			t.Errorf("%s: status %d, want %d", path, status, want)
		}
	}
}

func TestSearchFindsThePageOfAName(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/jobs"] = func(q url.Values) any {
		if q.Get("submitter") == "ann/ci" || slices.Contains([]string{"2", "2024", "j-1", "a-7"}, q.Get("name")) {
			return wire.JobList{Jobs: []wire.Job{{ID: "j-1"}}}
		}
		return wire.JobList{}
	}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	b.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for query, want := range map[string]string{
		"j-1": "/jobs/j-1", "1": "/jobs/j-1", "box0": "/hosts/box0", "box0:gpu0": "/devices/box0:gpu0", "": "/jobs", "ann/ci": "/users/ann%2Fci",
		"2024": "/jobs?name=2024", "2": "/jobs?name=2", "a-7": "/jobs?name=a-7", "4096": "/jobs?q=4096",
	} {
		resp, err := b.http.Get(b.url + "/search?q=" + url.QueryEscape(query))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if got := resp.Header.Get("Location"); resp.StatusCode != 303 || got != want {
			t.Errorf("search for %q: %d %s, want %s", query, resp.StatusCode, got, want)
		}
	}
}

func TestABrowserSignsInOnceAndOtherSitesCannotUseIt(t *testing.T) {
	api := &fakeAPI{bodies: lab(1, 1, 1)}
	b := open(t, api, true)
	status, page := b.get("/jobs/j-1")
	if status != 401 || !strings.Contains(page, `value="/jobs/j-1"`) || strings.Contains(page, "train.py") {
		t.Fatalf("before the sign-in: %d\n%s", status, page)
	}
	if status, page = b.post("/sign-in", url.Values{"token": {"wrong"}, "next": {"/"}}); status != 401 || !strings.Contains(page, "not valid") {
		t.Fatalf("wrong token: %d\n%s", status, page)
	}
	if status, page = b.post("/sign-in", url.Values{"token": {"export RC_TOKEN=" + token}, "next": {"/jobs/j-1"}}); status != 200 || !strings.Contains(page, "train.py") {
		t.Fatalf("sign-in: %d\n%s", status, page)
	}
	if status, page = b.post("/jobs/j-1/kill", nil); status != 200 || len(api.posted) != 1 || api.posted[0] != "/v1/jobs/j-1/kill" {
		t.Errorf("kill: %d %q\n%s", status, api.posted, page)
	}
	request, err := http.NewRequest(http.MethodPost, b.url+"/jobs/j-1/kill", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Sec-Fetch-Site", "cross-site")
	if status, _ = b.read(b.http.Do(request)); status != 403 || len(api.posted) != 1 {
		t.Errorf("a request of another site: %d %q", status, api.posted)
	}
	if status, page = b.post("/sign-in", url.Values{"token": {token}, "next": {"//other.example"}}); status != 200 || !strings.Contains(page, "Overview") {
		t.Errorf("sign-in with the address of another site: %d", status)
	}
	if status, _ = b.post("/sign-out", nil); status != 401 {
		t.Errorf("after the sign-out: %d", status)
	}
}

// TestOnlyThisSiteCanOpenASocket: a page of another site can open a WebSocket, and browsers send the cookie of
// the same host with another port.
func TestOnlyThisSiteCanOpenASocket(t *testing.T) {
	b := open(t, &fakeAPI{bodies: lab(1, 1, 1)}, false)
	dial := func(origin string) (*websocket.Conn, error) {
		return websocket.Dial(strings.Replace(b.url, "http", "ws", 1)+"/jobs/j-9/live", "", origin)
	}
	if _, err := dial("http://other.example"); err == nil {
		t.Error("a page of another site can read the output of a job")
	}
	socket, err := dial(b.url)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	var events []string
	for {
		var m message
		if err := websocket.JSON.Receive(socket, &m); err != nil {
			break
		}
		events = append(events, m.Event)
	}
	if got := strings.Join(events, " "); got != "begin end" {
		t.Errorf("messages for a job that does not exist: %s", got)
	}
}

// TestALargeClusterStaysSmall checks the size of the overview with 500 devices and 10,000 jobs.
func TestALargeClusterStaysSmall(t *testing.T) {
	b := open(t, &fakeAPI{bodies: lab(63, 8, 10_000)}, false)
	request, err := http.NewRequest(http.MethodGet, b.url+"/", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept-Encoding", "gzip")
	status, small := b.read(b.http.Do(request))
	z, err := gzip.NewReader(strings.NewReader(small))
	if err != nil {
		t.Fatal(err)
	}
	whole, err := io.ReadAll(z)
	if err != nil || status != 200 || len(small) > 200_000 {
		t.Errorf("status %d, %d bytes sent for %d bytes of HTML, %v: %.2000s", status, len(small), len(whole), err, whole)
	}
	t.Logf("%d bytes sent for %d bytes of HTML", len(small), len(whole))
}

func BenchmarkOverview(b *testing.B) {
	data := lab(63, 8, 10_000)
	timeline := data["/v1/timeline"].(wire.Timeline)
	for b.Loop() {
		lanes(&timeline, "ann")
	}
}

func TestAResultDoesNotContinueAProgressBar(t *testing.T) {
	s := newScreen()
	o := s.options(s, lastLines)
	_, _ = o.Stderr.Write([]byte("\r 10%"))
	_, _ = o.Stdout.Write([]byte("accuracy 0.9\n"))
	_, _ = o.Stderr.Write([]byte("\r 20%"))
	if got, want := string(s.html()), " 10%\naccuracy 0.9\n 20%"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestOutputIsShownAsInATerminal(t *testing.T) {
	s := newScreen()
	for _, part := range []string{"\x1b[32mgreen\x1b[0m <b>\n", " 10%|#\r", " 20%|##\r", " 30%|###"} {
		_, _ = s.Write([]byte(part))
	}
	if got, want := string(s.html()), `<span class="term-fg32">green</span> &lt;b&gt;`+"\n 30%|###"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	// Every line is sent once, however often the browser is updated.
	all, part, ok := "", outputPart{}, false
	for i := range 3 * screenLines {
		fmt.Fprintf(s, "\nline %d", i)
		if part, ok = s.next(); ok {
			all += part.Done
		}
	}
	if all += part.Screen; strings.Count(all, "line 7\n") != 1 || strings.Count(all, "line ") != 3*screenLines {
		t.Errorf("%d lines", strings.Count(all, "line "))
	}
}

// TestNoOutputHarmsTheController: any user can print it, and an administrator opens the page.
func TestNoOutputHarmsTheController(t *testing.T) {
	for _, text := range []string{
		"ab\x1b[9223372036854775807Cx", "\n\x1b[9223372036854775807Bx", "\x1b7\x1b[99999999999Dx\x1b8", "\x1b[1;99999999999;2mx", "\x1b[" + strings.Repeat("1;", 10_000) + "mx",
	} {
		s := newScreen()
		for _, b := range []byte(text) { // also in parts
			_, _ = s.Write([]byte{b})
		}
		if got := string(s.html()); !strings.Contains(got, "x") {
			t.Errorf("%.40q is shown as %.200q", text, got)
		}
	}
	s := newScreen()
	_, _ = s.Write([]byte("one\x1b]0;a title without an end\ntwo\x1b]0;title\athree\x1b]8;;http://x\x1b\\four"))
	if got := string(s.html()); got != "one\ntwothreefour" {
		t.Errorf("%q", got)
	}
	for range 100 {
		_, _ = s.Write(bytes.Repeat([]byte("x\n"), 100_000))
	}
	if n := len(s.html()); n > 2*maxUnsent {
		t.Errorf("%d bytes wait for a browser", n)
	}
}

func TestRecentlyShowsTheLatestEvents(t *testing.T) {
	timeline := lab(4, 4, 400)["/v1/timeline"].(wire.Timeline)
	last := recent(&wire.Status{Changes: []wire.StatusChange{{At: now, Message: "c1 became leader"}}}, &timeline)
	if len(last) != eventsShown || last[0].Text != "c1 became leader" || !slices.IsSortedFunc(last, func(a, b happening) int { return b.At.Compare(a.At) }) {
		t.Errorf("%+v", last)
	}
	for _, d := range timeline.Devices {
		for _, p := range d.Periods {
			if p.End.After(last[eventsShown-1].At) && !slices.ContainsFunc(last, func(h happening) bool { return h.Job == p.JobID }) {
				t.Errorf("%+v is missing", p)
			}
		}
	}
}

func FuzzOutput(f *testing.F) {
	f.Add([]byte("\x1b[3A\x1b[2K\x1b[31mred\r\n"))
	f.Fuzz(func(_ *testing.T, text []byte) {
		s := newScreen()
		_, _ = s.Write(text)
		s.html()
	})
}
