package web

import (
	"bytes"
	"cmp"
	"html/template"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"rcd/client"
	"rcd/internal/files/bundle"
	"rcd/internal/text/textfile"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

const (
	// maxFlat is the number of files from which a list has one row for each directory.
	maxFlat = 30
	// maxFileRows limits the rows on one page of a list.
	maxFileRows = 50
	// maxText limits the preview of a text. A longer one has a preview of its first rows.
	maxText = 256 << 10
	// A list has previews of its newest pictures and texts. Each can be a copy on a host.
	shownPictures = 4
	shownTexts    = 2
)

// The name of a file only selects it for a preview. Its contents decide whether it gets one.
var (
	pictureEndings = []string{".png", ".jpg", ".jpeg", ".gif", ".webp"}
	logEndings     = []string{".log", ".out", ".err"}
	textEndings    = []string{"", ".txt", ".log", ".out", ".err", ".json", ".jsonl", ".csv", ".tsv", ".md", ".yaml", ".yml"}
)

// filesPage shows the results of a job on one host, at or below a path. It has no live part, because each request can
// start copies. files.js puts its panel into the page of the job.
type filesPage struct {
	Job      *wire.Job
	Ranks    []wire.Job
	Active   bool
	At       time.Time // of the listing
	Here     template.URL
	Trail    []fileRow // from the top to the path
	Files    int
	Bytes    int64
	Warnings []string
	Volumes  model.Volumes // the output volumes that the list includes
	Rows     []fileRow
	Previews []preview
	// Fetch and List are the commands that download and list the path, if that is a directory.
	Fetch, List string

	pageLinks
	FirstRow, LastRow, AllRows int // counted from 1
}

// fileRow is a file, a link, or a directory with the sums of its files.
type fileRow struct {
	Name     string
	Page     template.URL // "" for a link
	Download template.URL // of a file that is not too large
	Command  string       // that copies a file that is too large
	Target   string       // of a link
	Files    int          // of a directory
	Bytes    int64
	Modified time.Time
}

// preview shows a picture or a text, or why it cannot.
type preview struct {
	Name    string
	Page    template.URL
	Picture template.URL
	Text    string
	// Coloured replaces Text for a log with control sequences.
	Coloured template.HTML
	Partial  bool // the file continues after the text
	Missing  string
}

func (v *visit) files() (any, error) {
	s, name, err := v.resultSource()
	if err != nil {
		return nil, err
	}
	v.title = "Results of " + s.job.ID
	files, warnings, err := s.list(v.ctx, name)
	if err != nil {
		return nil, err
	}
	p := filesPage{
		Job: s.job, Ranks: s.ranks, Active: !client.Terminal(s.job), At: v.now(),
		Files: len(files), Warnings: warnings, Volumes: s.volumesAt(name),
	}
	for at := name; at != "."; at = path.Dir(at) {
		p.Trail = slices.Insert(p.Trail, 0, fileRow{Name: path.Base(at), Page: s.address("", at, false)})
	}
	for _, f := range files {
		p.Bytes += f.Size
	}
	link := func(from int) string { return string(s.pageAddress(name, from)) }
	rows := s.rows(files, name)
	from, _ := strconv.Atoi(v.r.URL.Query().Get("from"))
	p.Rows, from, p.pageLinks = pageOf(rows, from, maxFileRows, link)
	p.Here, p.FirstRow, p.LastRow, p.AllRows = s.pageAddress(name, from), from+1, from+len(p.Rows), len(rows)
	if from == 0 {
		p.Previews = v.previews(s, chooseForPreview(files, name))
	}
	if len(files) > 0 && string(files[0].Path) != name {
		p.Fetch, p.List = s.dirCommand("fetch", name), s.dirCommand("files", name)
	}
	return p, nil
}

// address returns the address of a result at a route. Its type keeps shown from changing the name.
func (s *resultSource) address(route, name string, isStored bool) template.URL {
	address := pathOf("jobs", s.job.ID, "results") + route + "?path=" + url.QueryEscape(name)
	if isStored {
		address += "&stored"
	}
	return template.URL(address)
}

// pageAddress returns the address of the list of a directory, from a row on.
func (s *resultSource) pageAddress(dir string, from int) template.URL {
	if from == 0 {
		return s.address("", dir, false)
	}
	return s.address("", dir, false) + template.URL("&from="+strconv.Itoa(from))
}

// rows returns the rows for the files at or below dir, which are in their order.
func (s *resultSource) rows(files []resultFile, dir string) (rows []fileRow) {
	for _, f := range files {
		name := string(f.Path)
		row := fileRow{Name: strings.TrimPrefix(name, dir+"/"), Bytes: f.Size, Modified: time.Unix(0, f.Modified)}
		if name == dir {
			row.Name = path.Base(name)
		}
		top, _, nested := strings.Cut(row.Name, "/")
		switch {
		case nested && len(files) > maxFlat:
			if len(rows) == 0 || rows[len(rows)-1].Name != top+"/" {
				rows = append(rows, fileRow{Name: top + "/", Page: s.address("", path.Join(dir, top), false)})
			}
			sum := &rows[len(rows)-1]
			sum.Files++
			sum.Bytes += row.Bytes
			if row.Modified.After(sum.Modified) {
				sum.Modified = row.Modified
			}
			continue
		case f.Type == bundle.Link:
			row.Target = string(f.Target)
		case f.Size > maxDownload:
			row.Command = s.copyCommand(name)
		default:
			row.Page, row.Download = s.address("", name, false), s.address("/download", name, f.stored)
		}
		rows = append(rows, row)
	}
	return rows
}

func (f resultFile) endsIn(endings []string) bool {
	return slices.Contains(endings, strings.ToLower(path.Ext(string(f.Path))))
}

// isPicture reports whether a page tries to show a file as a picture.
func (f resultFile) isPicture() bool {
	return f.Type != bundle.Link && f.endsIn(pictureEndings) && f.Size <= maxPicture
}

// pictureAddress returns the address of a picture. Its time makes a browser load one again that the job has replaced.
func (s *resultSource) pictureAddress(f resultFile) template.URL {
	return s.address("/picture", string(f.Path), f.stored) + template.URL("&at="+time.Unix(0, f.Modified).UTC().Format("20060102150405.000"))
}

// chooseForPreview returns the file with a name, or else the newest pictures and texts. Those nearest to the top come
// first, so that a directory of samples does not hide loss.png.
func chooseForPreview(files []resultFile, name string) []resultFile {
	files = slices.DeleteFunc(slices.Clone(files), func(f resultFile) bool { return f.Type == bundle.Link })
	if len(files) == 1 && string(files[0].Path) == name {
		return files
	}
	depth := func(f resultFile) int { return bytes.Count(f.Path, []byte("/")) }
	slices.SortStableFunc(files, func(a, b resultFile) int { return cmp.Or(depth(a)-depth(b), cmp.Compare(b.Modified, a.Modified)) })
	var pictures, texts []resultFile
	for _, f := range files {
		switch {
		case f.Size == 0:
		case f.isPicture() && len(pictures) < shownPictures:
			pictures = append(pictures, f)
		case f.Size > maxText && path.Ext(string(f.Path)) == "": // rather a checkpoint or a core dump
		case f.endsIn(textEndings) && len(texts) < shownTexts:
			texts = append(texts, f)
		}
	}
	return append(pictures, texts...)
}

// previews reads the texts among files. The browser requests the pictures.
func (v *visit) previews(s *resultSource, files []resultFile) []preview {
	all := make([]preview, len(files))
	var reading sync.WaitGroup
	for i, f := range files {
		name, p := string(f.Path), &all[i]
		p.Name, p.Page = name, s.address("", name, false)
		switch {
		case f.isPicture():
			p.Picture = s.pictureAddress(f)
		case f.endsIn(pictureEndings):
			p.Missing = "This file is too large for a preview."
		default:
			reading.Go(func() { v.readText(p, s, f) })
		}
	}
	reading.Wait()
	return all
}

// readText sets the text of a preview, or why it has none.
func (v *visit) readText(p *preview, s *resultSource, f resultFile) {
	data, more, err := s.head(v.ctx, p.Name, f.stored, maxText)
	data = []byte(textfile.Unmarked(data))
	if more {
		data = firstRows(data)
	} else if !client.Terminal(s.job) {
		data = withoutUnfinishedCharacter(data)
	}
	isText := utf8.Valid(data) && !bytes.Contains(data, []byte{0})
	switch {
	case err != nil:
		p.Missing = v.messageWithSteps(s.explain(err, p.Name, f.stored))
	case len(data) == 0:
		p.Missing = "This file is empty."
	case !isText:
		p.Missing = "This file is not UTF-8 text, so there is no preview."
	case bytes.Contains(data, []byte("\x1b")), f.endsIn(logEndings) && bytes.Contains(data, []byte("\r")):
		// The screen escapes all markup, as for a job's output. Lines reveals marks that reverse the text.
		screen := newScreen()
		_, _ = screen.Write(data) // it is in memory
		p.Coloured = template.HTML(textfmt.Lines(string(screen.html())))
	default:
		p.Text = string(data)
	}
	p.Partial = more
}

// firstRows cuts the beginning of a text after its last whole line or state of a progress bar. If that would
// drop half of the text, it cuts only the last character, which may be incomplete.
func firstRows(data []byte) []byte {
	if end := bytes.LastIndexAny(data, "\n\r"); end > len(data)/2 {
		return data[:end]
	}
	return data[:lastCharacter(data)]
}

// withoutUnfinishedCharacter cuts a UTF-8 character of which a job has written only the first bytes so far.
func withoutUnfinishedCharacter(data []byte) []byte {
	if last := lastCharacter(data); !utf8.FullRune(data[last:]) {
		return data[:last]
	}
	return data
}

// lastCharacter returns the position at which the last character of UTF-8 begins, or 0 if there is none.
func lastCharacter(data []byte) int {
	at := max(len(data)-1, 0)
	for at > max(len(data)-utf8.UTFMax, 0) && !utf8.RuneStart(data[at]) {
		at--
	}
	return at
}
