package web

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"html"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

const pngStart = "\x89PNG\r\n\x1a\n"

// resultsAPI has the stored results of j-3, whose host is away.
type resultsAPI struct {
	fakeAPI
	job     *wire.Job
	objects map[string][]byte
	copies  atomic.Int32
	// copyRefusal, if set, is the code with which a copy is refused although the host responds.
	copyRefusal string
}

func (a *resultsAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(wire.HeaderInstance, "1")
	w.Header().Set(wire.HeaderVersion, "0.11.0")
	refuse := func(status int, code, message string) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(w, `{"error":%q,"code":%[1]q,"message":%q}`, code, message)
	}
	object, isObject := a.objects[r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]]
	switch {
	case r.Method == http.MethodPost && a.copyRefusal != "":
		refuse(http.StatusForbidden, a.copyRefusal, "the copy is refused")
	case r.Method == http.MethodPost:
		a.copies.Add(1)
		refuse(http.StatusConflict, codeHostSilent, "the host is not in contact")
	case strings.HasSuffix(r.URL.Path, "/stream"):
		refuse(http.StatusForbidden, codeNotOwner, "only its owner can read its output")
	case isObject:
		_, _ = w.Write(object)
	default:
		a.fakeAPI.ServeHTTP(w, r)
	}
}

// withResults stores files by path. Contents that begin with "->" are the target of a link.
func withResults(t *testing.T, files map[string]string) (*resultsAPI, *browser) {
	t.Helper()
	a := &resultsAPI{fakeAPI: fakeAPI{bodies: lab(1, 1, 1)}, objects: map[string][]byte{}}
	put := func(object []byte) bundle.Ref {
		a.objects[bundle.SumOf(object).String()] = object
		return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
	}
	var entries []bundle.Entry
	var m bundle.Manifest
	for _, name := range slices.Sorted(maps.Keys(files)) {
		e := bundle.Entry{Path: []byte(name), Type: bundle.File, Mode: 0o644, Size: int64(len(files[name]))}
		if target, isLink := strings.CutPrefix(files[name], "->"); isLink {
			e = bundle.Entry{Path: e.Path, Type: bundle.Link, Target: []byte(target)}
		} else {
			m.Data = append(m.Data, put([]byte(files[name])))
		}
		entries = append(entries, e)
	}
	m.Lists = []bundle.Ref{put(bundle.EncodeList(entries))}
	view := &wire.JobView{Job: wire.Job{
		ID: "j-3", Kind: "job", State: "failed", Submitter: "ann", Results: []string{"."}, StartedAt: at(-time.Hour), FinishedAt: at(0),
		Work: &wire.Work{Hosts: []string{"box0"}, Stored: &wire.StoredResults{Files: int64(len(files)), Complete: true}},
	}}
	a.job, a.bodies["/v1/jobs/j-3"] = &view.Job, view
	a.bodies["/v1/jobs/j-3/results"] = model.Layer{Parts: []model.LayerPart{{Job: "j-3", Bundle: put(m.Encode()).Sum.String()}}}
	controller := httptest.NewServer(a)
	t.Cleanup(controller.Close)
	pages := httptest.NewServer(New(Config{Logger: slog.New(slog.DiscardHandler), Connect: func(_ *http.Request, o client.Options) (*client.Client, error) {
		o.Controllers, o.Token = []string{controller.URL}, token
		return client.New(o)
	}}))
	t.Cleanup(pages.Close)
	return a, &browser{t, pages.Client(), pages.URL}
}

// shows checks the status of a page, and its texts. One that begins with "!" must be absent.
func (b *browser) shows(path string, status int, texts ...string) {
	b.Helper()
	got, page := b.get(path)
	if got != status {
		b.Errorf("%s has the status %d, want %d", path, got, status)
	}
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(page, text) == absent {
			_, main, _ := strings.Cut(page, "<main")
			b.Errorf("%s has %q: %t, want %t\n%.3000s", path, text, absent, !absent, main)
		}
	}
}

func TestAResultIsNeverSentAsHTMLOrSVG(t *testing.T) {
	const script, odd = `<svg xmlns="http://www.w3.org/2000/svg"><script>alert(1)</script></svg>`, "z\"\r\n<b>&#?\xff.txt"
	files := map[string]string{"fake.png": script, "link": "->/etc/passwd", "loss.png": pngStart, "page.html": script, "plot.svg": script, odd: script}
	_, b := withResults(t, files)
	b.shows("/jobs/j-3/results", 200, "6 files", "picture?path=loss.png", "&lt;script&gt;", "is a link to", "!<script>", "!<b>", "!path=link", "download?path="+html.EscapeString(url.QueryEscape(odd)))
	b.shows("/jobs/j-3/results?path=plot.svg", 200, "&lt;script&gt;", "!<img")
	sent := map[string]string{"picture?stored&path=loss.png": "image/png"}
	for _, name := range []string{"fake.png", "page.html", "plot.svg", odd} {
		b.shows("/jobs/j-3/results/picture?stored&path="+url.QueryEscape(name), 415, "!<script>")
		sent["download?stored&path="+url.QueryEscape(name)] = "application/octet-stream"
	}
	for route, kind := range sent {
		resp, err := b.http.Get(b.url + "/jobs/j-3/results/" + route)
		if _, body := b.read(resp, err); body != files[resp.Request.URL.Query().Get("path")] {
			t.Errorf("%s has the body %.200q", route, body)
		}
		for name, want := range map[string]string{"Content-Type": kind, "X-Content-Type-Options": "nosniff", "Content-Disposition": "attachment; filename", "Content-Security-Policy": "sandbox;"} {
			if got := resp.Header.Get(name); !strings.HasPrefix(got, want) {
				t.Errorf("%s has %s: %s, want %s", route, name, got, want)
			}
		}
	}
	for name, status := range map[string]int{"link": 404, "none": 404, "../x": 400, "/etc/passwd": 400, ".": 400} {
		b.shows("/jobs/j-3/results/download?stored&path="+name, status)
	}
}

func TestOnlyTheOwnerGetsResultsAndTheCommandThatRepeats(t *testing.T) {
	a, b := withResults(t, map[string]string{"loss.png": pngStart})
	b.shows("/jobs/j-3", 200, `id="files"`, "rc again j-3")
	for _, who := range []wire.Whoami{{Role: "admin", Name: "bob"}, {Role: "client", Name: "bob"}, {Role: "viewer", Name: "ann"}} {
		a.bodies["/v1/whoami"] = who
		b.shows("/jobs/j-3", 200, "only its owner can read its output", `!id="files"`, "!rc again", "!rc files", "!data-output", "!Download")
		for _, route := range []string{"?", "/download?stored&", "/picture?stored&", "/download?"} {
			b.shows("/jobs/j-3/results"+route+"path=loss.png", 403, "!PNG")
		}
	}
}

func TestAPageOfAnotherOriginStartsNoCopy(t *testing.T) {
	a, b := withResults(t, nil)
	a.job.Work.Stored = nil
	for _, site := range []string{"cross-site", "same-site", "same-origin"} {
		for _, route := range []string{"", "/download", "/picture"} {
			request, err := http.NewRequest(http.MethodGet, b.url+"/jobs/j-3/results"+route+"?path=loss.png", nil)
			if err != nil {
				t.Fatal(err)
			}
			request.Header.Set("Sec-Fetch-Site", site)
			b.read(b.http.Do(request))
			if copies := a.copies.Swap(0); (copies > 0) != (site == "same-origin") {
				t.Errorf("%s has started %d copies for %s", request.URL, copies, site)
			}
		}
	}
}

func TestTheCommandThatCopiesAResultStartsWhereRcCpDoes(t *testing.T) {
	for cwd, want := range map[string]string{"": "out/a", "src/x": "../../out/a", "/home/ann": "/data/j-3/out/a", "image:/app": "out/a"} {
		s := resultSource{job: &wire.Job{ID: "j-3", Cwd: cwd, Directory: "/data/j-3"}}
		if got := s.copyCommand("out/a"); got != "rc cp --no-clobber j-3:"+want+" ." {
			t.Errorf("with the working directory %q: %s", cwd, got)
		}
	}
}

func TestResultsOfAHostThatIsAwayHaveANextStep(t *testing.T) {
	a, b := withResults(t, map[string]string{"score": "0.93"})
	a.job.State, a.job.Work.Stored.Complete = "running", false
	b.shows("/jobs/j-3", 200, `data-results="running"`)
	if a.copies.Load() != 0 {
		t.Error("the page of a job, which refreshes itself, has started a copy")
	}
	b.shows("/jobs/j-3/results", 200, "0.93", "later changes are missing", "box0 is not responding")
	a.job.Work.Stored = nil
	b.shows("/jobs/j-3/results", 200, "no copy", "rc hosts", "!any files")
	b.shows("/jobs/j-3/results/download?path=score", 502, "rc hosts")
	a.job.Work.Unsaved = model.UnsavedEvicted.String()
	b.shows("/jobs/j-3/results", 200, "deleted the last copy", "Run the job again")
}

func TestListsAndPreviewsAreBounded(t *testing.T) {
	files := map[string]string{"big.log": strings.Repeat("x", maxText+1), "binary": "\x00"}
	for i := range maxFileRows {
		files[fmt.Sprintf("s%03d.png", i)] = pngStart
	}
	_, b := withResults(t, files)
	if _, page := b.get("/jobs/j-3/results"); strings.Count(page, "<img") != shownPictures || strings.Count(page, "/download?") != maxFileRows {
		t.Errorf("%d pictures, %d downloads", strings.Count(page, "<img"), strings.Count(page, "/download?"))
	}
	b.shows("/jobs/j-3/results", 200, "Rows 1 to 50 of 52", "!"+files["big.log"][:maxText])
	b.shows("/jobs/j-3/results?path=big.log", 200, "first rows", "/download?", "xxxx", "!"+files["big.log"][:maxText])
	b.shows("/jobs/j-3/results?path=binary", 200, "not UTF-8 text")

	listed := []resultFile{{Entry: bundle.Entry{Path: []byte("out/a b.pt"), Type: bundle.File, Size: maxDownload + 1}}}
	for i := range maxFlat {
		listed = append(listed, resultFile{Entry: bundle.Entry{Path: fmt.Appendf(nil, "out/samples/%d", i), Type: bundle.File, Size: 2}})
	}
	rows := (&resultSource{job: &wire.Job{ID: "j-3"}}).rows(listed, "out")
	if len(rows) != 2 || rows[0].Download != "" || rows[0].Command != "rc cp --no-clobber 'j-3:out/a b.pt' ." || rows[1].Name != "samples/" || rows[1].Bytes != 2*maxFlat {
		t.Errorf("rows %+v", rows)
	}
}

func TestAPictureWithTooManyPixelsIsNotSent(t *testing.T) {
	const webP, n = "RIFF\x00\x00\x00\x00WEBPVP8", "\x00\x00\x00\x00" // n is the length of a chunk
	header := "IHDR\x00\x00\x27\x10\x00\x00\x27\x10\x08\x00\x00\x00\x00"
	files := map[string]string{ // each has 10,000 by 10,000
		"png":      pngStart + "\x00\x00\x00\x0d" + header + string(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(header)))),
		"gif":      "GIF89a\x10\x27\x10\x27\x00\x00\x00",
		"jpeg":     "\xff\xd8\xff\xc0\x00\x0b\x08\x27\x10\x27\x10\x01\x01\x11\x00\xff\xda\x00\x08",
		"lossy":    webP + " " + n + "\x00\x00\x00\x9d\x01\x2a\x10\x27\x10\x27",
		"lossless": webP + "L" + n + "\x2f\x0f\xe7\xc3\x09",
		"extended": webP + "X" + n + n + "\x0f\x27\x00\x0f\x27\x00",
	}
	_, b := withResults(t, files)
	for name, data := range files {
		if got := pixelsOf(http.DetectContentType([]byte(data)), []byte(data)); got != 100_000_000 {
			t.Errorf("%s has %d pixels", name, got)
		}
		b.shows("/jobs/j-3/results/picture?stored&path="+name, 413, "100 megapixels", "rc cp")
	}
}

func TestAStoredListThatIsTooLongIsNotRead(t *testing.T) {
	a, b := withResults(t, nil)
	list := bundle.Ref{Sum: bundle.SumOf(nil), Size: bundle.MaxObject}
	manifest := bundle.Manifest{Lists: slices.Repeat([]bundle.Ref{list}, maxList/bundle.MaxObject+1)}.Encode()
	sum := bundle.SumOf(manifest).String()
	a.objects[sum], a.bodies["/v1/jobs/j-3/results"] = manifest, model.Layer{Parts: []model.LayerPart{{Job: "j-3", Bundle: sum}}}
	b.shows("/jobs/j-3/results", 200, "too many files", "rc files j-3")
	b.shows("/jobs/j-3/results/download?stored&path=a", 413, "rc cp --no-clobber j-3:a .")
	delete(a.bodies, "/v1/jobs/j-3/results")
	b.shows("/jobs/j-3/results", 200, "cannot be read now", "!no copy")
}

func TestTheCommandThatRepeatsAJobHasTheFlagsThatItNeeds(t *testing.T) {
	a, b := withResults(t, map[string]string{"score": "1"})
	failed := *a.job
	for want, change := range map[string]func(*wire.Job){
		"<code>rc again j-3 --resume<":           func(*wire.Job) {},
		"!--resume":                              func(j *wire.Job) { j.State = "succeeded" },
		"<code>rc again j-3 --sync .<":           func(j *wire.Job) { j.Files = true },
		"<code>rc again j-3 -n<":                 func(j *wire.Job) { j.Stdio = "stdin" },
		"<code>rc again j-3<":                    func(j *wire.Job) { j.Hold = "j-1" },
		"<code>rc again j-3 --device box0:gpu0<": func(j *wire.Job) { j.Hold, j.DeviceID = "j-9", "box0:gpu0" },
		"Set HF_TOKEN in":                        func(j *wire.Job) { j.Secrets = []string{"HF_TOKEN"} },
		"Roll the service back":                  func(j *wire.Job) { j.Service = "llm" },
		"!rc again":                              func(j *wire.Job) { j.Kind = "hold" },
		"!<code>rc again":                        func(j *wire.Job) { j.Hold, j.Command = "j-1", model.SSHCommand },
	} {
		*a.job = failed
		change(a.job)
		b.shows("/jobs/j-3", 200, want)
	}
}

func TestThePageOfAJobBeginsWithTheOutputOfTheRankThatFailed(t *testing.T) {
	bodies := lab(1, 1, 1)
	ranks := []wire.Job{
		{ID: "j-3", Kind: "job", State: "failed", Hosts: 2, AfterOtherRank: true, StartedAt: at(0), Message: "exit code 1", EnvNames: []string{"HOME"}},
		{ID: "j-4", Kind: "job", State: "failed", Hosts: 2, Rank: 1, StartedAt: at(0)},
	}
	bodies["/v1/jobs/j-3"] = wire.JobView{Job: ranks[0], Ranks: ranks}
	_, rest := open(t, &fakeAPI{bodies: bodies}, false).get("/jobs/j-3")
	for _, text := range []string{"exit code 1", "Logs for rank 1", "Logs for j-4", "Logs for rank 0", "Logs for j-3", "<dt>Submitter", "More details", "HOME"} {
		var found bool
		if _, rest, found = strings.Cut(rest, text); !found {
			t.Fatalf("%q is missing, or too early", text)
		}
	}
}

func TestAJobThatHasWrittenNothingIsNotOfferedToResume(t *testing.T) {
	a, b := withResults(t, nil)
	a.job.Work.Stored = nil
	second := *a.job
	second.ID, second.Rank = "j-4", 1
	first := *a.job
	first.Work = &wire.Work{Hosts: []string{"box0"}, Sizes: &model.ResultSizes{}} // this rank has no files
	a.bodies["/v1/jobs/j-4"] = wire.JobView{Job: second, Ranks: []wire.Job{first, second}}
	for size, want := range map[wire.HostResults]string{
		{State: wire.ResultsCounted}:                "!--resume",
		{State: wire.ResultsCounted, Files: 1}:      "--resume",
		{State: wire.ResultsCounted, AtLeast: true}: "--resume",
		{State: wire.ResultsUnknown}:                "--resume",
	} {
		for _, id := range []string{"j-3", "j-4"} {
			a.bodies["/v1/jobs/"+id+"/results/size"] = size
			b.shows("/jobs/"+id, 200, want)
		}
	}
}
