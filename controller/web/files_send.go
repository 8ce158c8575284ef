package web

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/controller/turns"
	"rcd/filecopy"
	"rcd/internal/files/bundle/resultfs"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// A job chooses the names and the contents of its results, and they are sent from the origin of the dashboard. So no
// type is derived from a name, and only pictures without scripts get another type than that of plain bytes.

const (
	// maxDownload is the default limit of stored results. Larger files need rc cp, which continues after a failure.
	maxDownload = 2 << 30
	// maxPicture limits a picture, which is in memory while it is sent.
	maxPicture = 8 << 20
	// maxPixels limits what a browser unpacks without a click. A small file can have billions.
	maxPixels = 50_000_000
)

var pictureTypes = []string{"image/png", "image/jpeg", "image/gif", "image/webp"}

// result returns the handler that sends one result to the owner of a job.
func (d *dashboard) result(send func(v *visit, w http.ResponseWriter, s *resultSource, name string) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := d.visitOf(r.Context(), r, false)
		if err != nil {
			d.fail(w, r, err)
			return
		}
		defer v.Close()
		s, name, err := v.resultSource()
		if err == nil {
			err = s.explain(send(v, w, s, name), name, v.wantsStored())
		}
		if err != nil && r.Context().Err() == nil {
			d.fail(w, r, err)
		}
	}
}

func (v *visit) wantsStored() bool { return v.r.URL.Query().Has("stored") }

// sendDownload passes on a file as it arrives.
func (v *visit) sendDownload(w http.ResponseWriter, s *resultSource, name string) error {
	begun := false
	err := s.send(v.ctx, name, v.wantsStored(), maxDownload, func(size int64) io.Writer {
		begun = true
		return beginFile(w, name, "application/octet-stream", size)
	})
	if err != nil && begun {
		panic(http.ErrAbortHandler) // so that the browser reports a failed download
	}
	return err
}

// sendPicture sends a file if its first bytes are those of a picture.
func (v *visit) sendPicture(w http.ResponseWriter, s *resultSource, name string) error {
	if err := v.admit(partBytes); err != nil {
		return err
	}
	data, err := s.read(v.ctx, name, v.wantsStored(), maxPicture)
	if err != nil {
		return err
	}
	v.turn.Release(int64(len(data)))
	kind := http.DetectContentType(data)
	if !slices.Contains(pictureTypes, kind) {
		return refusal(http.StatusUnsupportedMediaType, "%.100q is not a PNG, JPEG, GIF or WebP image. Download it instead.", name)
	}
	if pixels := pixelsOf(kind, data); pixels > maxPixels {
		return refusal(http.StatusRequestEntityTooLarge, "%.100q has %d megapixels, too many for a preview. Download it, or copy it with: %s",
			name, pixels/1e6, s.copyCommand(name))
	}
	out := beginFile(w, name, kind, int64(len(data)))
	if v.r.URL.Query().Has("inline") { // in the browser's own viewer, which needs styles to zoom
		h := w.Header()
		h.Set("Content-Disposition", strings.Replace(h.Get("Content-Disposition"), "attachment", "inline", 1))
		h.Set("Content-Security-Policy", h.Get("Content-Security-Policy")+"; style-src 'unsafe-inline'")
	}
	_, _ = out.Write(data) // the browser is gone if this fails
	return nil
}

// beginFile sets the headers of a result, and returns the writer for its contents.
func beginFile(w http.ResponseWriter, name, kind string, size int64) io.Writer {
	h := w.Header()
	h.Set("Content-Type", kind)
	h.Set("Content-Length", strconv.FormatInt(size, 10))
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": textfmt.Line(strings.ToValidUTF8(path.Base(name), "_"))}))
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'; frame-ancestors 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin") // browsers send the cookie for pages on other ports, too
	return patientWriter{w}
}

// patientWriter fails if a browser accepts nothing for writeTimeout, so that it does not keep a copy on a host.
type patientWriter struct{ w http.ResponseWriter }

func (p patientWriter) Write(data []byte) (int, error) {
	control := http.NewResponseController(p.w)
	_ = control.SetWriteDeadline(time.Now().Add(writeTimeout)) // without it, the end of the request is the limit
	defer func() { _ = control.SetWriteDeadline(time.Time{}) }()
	return p.w.Write(data)
}

// explain returns the error of send with the next step.
func (s *resultSource) explain(err error, name string, isStored bool) error {
	_, isRefusal := errors.AsType[*client.APIError](err)
	switch {
	case err == nil, errors.Is(err, turns.ErrBusy):
		return err
	case errors.Is(err, errTooLarge), errors.Is(err, resultfs.ErrLongList):
		return refusal(http.StatusRequestEntityTooLarge, "%.100q is too large for the dashboard. Copy it with: %s", name, s.copyCommand(name))
	case errors.Is(err, filecopy.ErrNotFile):
		return refusal(http.StatusBadRequest, "%.100q is a directory. Copy it with: %s", name, s.copyCommand(name))
	case errors.Is(err, filecopy.ErrChanged), errors.Is(err, client.ErrResultsChanged):
		return refusal(http.StatusConflict, "The job changed %.100q while it was being read. Try again.", name)
	case errors.Is(err, filecopy.ErrDeleted):
		return refusal(http.StatusNotFound, "%s", s.whyNotOnHost(err))
	case errors.Is(err, filecopy.ErrNotFound), errors.Is(err, fs.ErrNotExist), errors.Is(err, client.ErrBundleLost):
		return refusal(http.StatusNotFound, "%.100q is no longer there. List the results again.", name)
	case isStored, isRefusal && !hasCode(err, codeHostSilent):
		return err
	}
	return refusal(http.StatusBadGateway, "%s", s.whyNotOnHost(err))
}

// dirCommand returns rc fetch or rc files for a directory of results.
func (s *resultSource) dirCommand(verb, dir string) string {
	if strings.HasPrefix(dir, "-") {
		dir = "./" + dir
	}
	return "rc " + verb + " " + s.job.ID + " " + textfmt.ShellWord(dir)
}

// copyCommand returns the command that copies a result to the current directory, without
// overwriting a local file.
func (s *resultSource) copyCommand(name string) string {
	switch cwd := path.Clean(cmp.Or(s.job.Cwd, ".")); { // rc cp starts there, unless it is in an image
	case path.IsAbs(cwd):
		name = s.pathOnHost(name)
	case cwd != "." && !model.InImage(cwd):
		name = strings.Repeat("../", strings.Count(cwd, "/")+1) + name
	case strings.HasPrefix(name, "~"), strings.HasPrefix(name, "@"):
		name = "./" + name
	}
	return "rc cp --no-clobber " + textfmt.ShellWord(s.job.ID+":"+name) + " ."
}
