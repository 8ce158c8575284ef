package web

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"path"
	"strings"
)

//go:embed static
var static embed.FS

//go:embed style
var style embed.FS

// Stylesheet returns the style of the pages, for other pages that look like them. It consists of the
// files in style, in the order of their names.
func Stylesheet() string {
	var all strings.Builder
	files, _ := style.ReadDir("style") // embedded files can be read
	for _, f := range files {
		data, _ := style.ReadFile("style/" + f.Name())
		all.Write(data)
	}
	return all.String()
}

// asset serves a file of static. A browser asks each time whether it has changed.
func asset(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("file")
	data, err := fs.ReadFile(static, "static/"+name)
	switch name {
	case "style.css":
		data, err = []byte(Stylesheet()), nil
	case "colours.css":
		data, err = colours(), nil
	}
	if err != nil {
		http.NotFound(w, r)
		return
	}
	sum := sha256.Sum256(data)
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("ETag", `"`+hex.EncodeToString(sum[:8])+`"`)
	kinds := map[string]string{".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml"}
	w.Header().Set("Content-Type", kinds[path.Ext(name)])
	if r.Header.Get("If-None-Match") == w.Header().Get("ETag") {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	compressed(w, r, http.StatusOK, data)
}
