package image

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path"
	"runtime"
	"strings"
	"sync"
	"testing"

	"rcd/agent/container"
)

// App is an image like that of an application, in a registry on the loopback interface. It has a working
// directory with the files start and main.py, and the directory /srv/data. Its entrypoint is "./start print
// begin", and its default arguments are "print default". start and /bin/sh are the program try.
type App struct {
	Name string // with the registry and the tag

	dir    string
	layers [][]byte

	mu       sync.Mutex // guards the fields below
	manifest []byte
	blobs    map[string][]byte
	ids      []string
	denies   bool
}

// NewApp starts the registry. dir is the working directory of the image. Call Push before the first download.
// It skips the test if the host has no container engine.
func NewApp(t testing.TB, dir string) (*App, container.Engine) {
	t.Helper()
	engine, err := container.Find(t.Context())
	if err != nil {
		t.Skipf("no container engine: %v", err)
	}
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	err = errors.Join(
		w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "srv/data/", Mode: 0o755}),
		w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: "bin/sh", Linkname: "/bin/try"}),
		w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: dir[1:] + "/start", Linkname: "/bin/try"}),
		w.WriteHeader(&tar.Header{Name: dir[1:] + "/main.py", Mode: 0o644}),
		w.Close())
	if err != nil {
		t.Fatal(err)
	}
	a := &App{dir: dir, layers: [][]byte{Layer(t), files.Bytes()}, blobs: map[string][]byte{}}
	s := httptest.NewServer(http.HandlerFunc(a.serve))
	a.Name = s.Listener.Addr().String() + "/app:1"
	t.Cleanup(func() {
		s.Close()
		for _, id := range a.ids {
			_ = exec.Command(engine.Program, "rmi", "--force", id).Run() // fails if it was never downloaded
		}
	})
	return a, engine
}

// Push moves the tag to an image whose variable VERSION has this value, and returns its digest.
func (a *App) Push(t testing.TB, version string) string {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	type part struct {
		MediaType string `json:"mediaType"`
		Size      int    `json:"size"`
		Digest    string `json:"digest"`
	}
	store := func(kind string, data []byte) part {
		a.blobs[digest(data)] = data
		return part{kind, len(data), digest(data)}
	}
	config, err := json.Marshal(map[string]any{
		"architecture": runtime.GOARCH, "os": "linux",
		"config": map[string]any{
			"Env":        []string{"PATH=/bin", "VERSION=" + version, "NAME=" + a.Name}, // no other test has the same ID
			"WorkingDir": a.dir, "Entrypoint": []string{"./start", "print", "begin"}, "Cmd": []string{"print", "default"},
		},
		"rootfs": map[string]any{"type": "layers", "diff_ids": []string{digest(a.layers[0]), digest(a.layers[1])}},
	})
	if err == nil {
		a.manifest, err = json.Marshal(map[string]any{
			"schemaVersion": 2, "mediaType": manifestType, "config": store(configType, config),
			"layers": []part{store(layerType, a.layers[0]), store(layerType, a.layers[1])},
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	a.ids = append(a.ids, digest(config))
	return digest(a.manifest)
}

// Deny makes the registry reject all further requests.
func (a *App) Deny() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.denies = true
}

func (a *App) serve(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	manifest, blob, denies := a.manifest, a.blobs[path.Base(r.URL.Path)], a.denies
	a.mu.Unlock()
	switch {
	case r.URL.Path == "/v2/":
		w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
	case denies:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = w.Write([]byte(`{"errors":[{"code":"DENIED","message":"access denied"}]}`))
	case strings.HasPrefix(r.URL.Path, "/v2/app/manifests/"):
		w.Header().Set("Content-Type", manifestType)
		w.Header().Set("Docker-Content-Digest", digest(manifest))
		_, _ = w.Write(manifest)
	case blob != nil:
		_, _ = w.Write(blob)
	default:
		http.NotFound(w, r)
	}
}
