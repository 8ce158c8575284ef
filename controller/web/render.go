package web

import (
	"bytes"
	"compress/gzip"
	"embed"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/internal/text/oldtext"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// frame is what every page contains.
type frame struct {
	Title   string
	Person  string // "" before the sign-in
	Role    string
	SignOut bool
	Section string      // of the navigation
	Query   string      // in the search field
	Stale   *staleState // nil unless the page shows the last known state
	Now     time.Time   // of the cluster, for times.js
	// Status is the HTTP status of a page that refresh.js keeps up to date, or 0.
	Status int
	Data   any
}

//go:embed pages
var pages embed.FS

// parseTemplates returns the pages by name. They show ages by the clock of the dashboard.
func (d *dashboard) parseTemplates() map[string]*template.Template {
	times := template.FuncMap{"ago": d.ago, "since": d.since, "clock": d.clockTime, "took": d.took}
	shared := template.Must(template.New("").Funcs(functions).Funcs(times).ParseFS(pages, "pages/layout.html", "pages/parts.html"))
	all := map[string]*template.Template{}
	files, err := pages.ReadDir("pages")
	if err != nil {
		panic("web: " + err.Error())
	}
	for _, f := range files {
		if f.Name() != "layout.html" && f.Name() != "parts.html" {
			all[f.Name()] = showAll(template.Must(template.Must(shared.Clone()).ParseFS(pages, "pages/"+f.Name())))
		}
	}
	return all
}

var functions = template.FuncMap{
	"day":               func(t time.Time) string { return t.UTC().Format("2 Jan") },
	"duration":          duration,
	"seconds":           func(s int64) string { return duration(time.Duration(s) * time.Second) },
	"hours":             func(s int64) string { return strconv.FormatFloat(float64(s)/3600, 'f', 1, 64) },
	"command":           shortCommand,
	"wholeCommand":      commandText,
	"named":             namedLink,
	"path":              func(parts ...string) string { return pathOf(parts...) },
	"plural":            textfmt.Count,
	"bytes":             byteCount,
	"size":              func(n int64) string { return byteCount(uint64(max(n, 0))) },
	"memory":            wire.MemoryText,
	"percent":           percent,
	"project":           projectOf,
	"join":              func(list []string) string { return strings.Join(list, ", ") },
	"shown":             shown,
	"lines":             lines,
	"stateOf":           stateClass,
	"requested":         requested,
	"memLimit":          model.FormatMemory,
	"parentPath":        parentPath,
	"rackKey":           model.RackKey,
	"sharedAccountNote": func() string { return wire.SharedAccountNote },
	"reworded":          oldtext.Reword,

	"ranges":      textfmt.DeviceRanges,
	"listRanges":  listRanges,
	"devicesOf":   devicesOf,
	"devicesPath": devicesPath,
	"unused":      unusedSeconds,

	"shares":       sharesOf,
	"serviceClass": serviceClass,
	"noContact":    withoutContact,
	"words":        shortWords,
	"wholeWords":   wholeWords,
	"fromScore":    textfmt.FromScore,
	"brief":        func(text string) string { return textfmt.Ellipsis(text, wire.MaxLastLine) },
	"milliseconds": func(ms int64) string { return duration(time.Duration(ms) * time.Millisecond) },
}

// render sends a page.
func (d *dashboard) render(w http.ResponseWriter, r *http.Request, status int, name string, f frame) {
	var out bytes.Buffer
	f.Now = d.clock.Now().UTC()
	if refreshes(r, status) {
		f.Status = status
	}
	if err := d.templates()[name].ExecuteTemplate(&out, "layout", f); err != nil {
		http.Error(w, "this page cannot be shown: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	compressed(w, r, status, out.Bytes())
}

// compressors contains *gzip.Writer. A new one allocates about 1 MB, even for an error page.
var compressors = sync.Pool{New: func() any {
	z, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	return z
}}

// bodyPiece is how many bytes of a body a browser must accept within writeTimeout.
const bodyPiece = 256 << 10

// compressed sends a complete body, compressed if the browser accepts that.
func compressed(w http.ResponseWriter, r *http.Request, status int, data []byte) {
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		var small bytes.Buffer
		z := compressors.Get().(*gzip.Writer)
		z.Reset(&small)
		_, _ = z.Write(data) // a buffer does not fail
		_ = z.Close()
		compressors.Put(z)
		data = small.Bytes()
		w.Header().Set("Content-Encoding", "gzip")
	}
	w.Header().Set("Vary", "Accept-Encoding")
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	if slot, ok := w.(slotWriter); ok {
		slot.turn.Release(int64(len(data)))
	}
	w.WriteHeader(status)
	for piece := range slices.Chunk(data, bodyPiece) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout)) // not supported by recorders in tests
		if _, err := w.Write(piece); err != nil {
			return // the browser is gone
		}
	}
}

// section returns the entry of the navigation for a path.
func section(path string) string {
	first, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	switch first {
	case "hosts", "holds":
		return "devices"
	case "arrays":
		return "jobs"
	}
	return first
}

// pathOf returns a path from its unescaped parts.
func pathOf(parts ...string) string {
	text := ""
	for _, p := range parts {
		text += "/" + url.PathEscape(p)
	}
	return text
}

// ago returns a time as an age, which times.js keeps up to date.
func (d *dashboard) ago(t any) template.HTML {
	at := timeOf(t)
	if at.IsZero() {
		return ""
	}
	return template.HTML(fmt.Sprintf(`<time datetime="%s" data-show="ago">%s ago</time>`, at.UTC().Format(time.RFC3339), duration(d.clock.Now().Sub(at))))
}

// since returns the time since then, which times.js keeps up to date.
func (d *dashboard) since(t any) template.HTML {
	at := timeOf(t)
	return template.HTML(fmt.Sprintf(`<time datetime="%s" data-show="since">%s</time>`, at.UTC().Format(time.RFC3339), duration(d.clock.Now().Sub(at))))
}

// clockTime returns a time of day, which times.js converts to the time zone of the browser.
func (d *dashboard) clockTime(t any) template.HTML {
	at := timeOf(t)
	if at.IsZero() {
		return ""
	}
	layout := "15:04 MST"
	if d.clock.Now().Sub(at).Abs() > 20*time.Hour {
		layout = "2 Jan 15:04 MST"
	}
	return template.HTML(fmt.Sprintf(`<time datetime="%s" data-show="clock">%s</time>`, at.UTC().Format(time.RFC3339), at.UTC().Format(layout)))
}

func timeOf(t any) time.Time {
	switch t := t.(type) {
	case time.Time:
		return t
	case *time.Time:
		if t != nil {
			return *t
		}
	}
	return time.Time{}
}

// duration returns a duration with its two largest units. times.js contains the same rule.
func duration(d time.Duration) string {
	s := int64(max(d, 0) / time.Second)
	switch {
	case s < 60:
		return fmt.Sprintf("%d s", s)
	case s < 3600:
		return fmt.Sprintf("%d min", s/60)
	case s < 86400 && s%3600 >= 60:
		return fmt.Sprintf("%d h %d min", s/3600, s%3600/60)
	case s < 86400:
		return fmt.Sprintf("%d h", s/3600)
	case s%86400 >= 3600:
		return fmt.Sprintf("%d d %d h", s/86400, s%86400/3600)
	}
	return fmt.Sprintf("%d d", s/86400)
}

func byteCount(n uint64) string {
	size, unit := float64(n), 0
	for ; size >= 1000 && unit < 4; unit++ {
		size /= 1000
	}
	if unit == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", size, []string{"B", "kB", "MB", "GB", "TB"}[unit])
}

func percent(part, whole int64) int64 {
	if whole <= 0 {
		return 0
	}
	return min(int64(100*float64(part)/float64(whole)+0.5), 100) // 100*part overflows on the largest shares
}

// namedLink returns the address of the jobs with a name. Its type keeps shown from changing the name.
func namedLink(name string) template.URL {
	return template.URL("/jobs?name=" + template.URLQueryEscaper(name))
}

// stateClass returns the class for the state of a job.
func stateClass(state string) string {
	switch state {
	case "running", "succeeded":
		return "good"
	case "failed", "lost":
		return "bad"
	}
	return "plain"
}
