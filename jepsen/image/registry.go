package image

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"

	"rcd/agent/container"
)

const (
	manifestType = "application/vnd.docker.distribution.manifest.v2+json"
	configType   = "application/vnd.docker.container.image.v1+json"
	layerType    = "application/vnd.docker.image.rootfs.diff.tar"
)

// Registry starts a registry on the loopback interface and returns its address. It has the image good, whose
// entrypoint is "try print begin". push replaces that image with one that prints another word. The registry
// requires a login for the image private, and never responds to a request for the image slow.
func Registry(t testing.TB, engine container.Engine) (address string, push func(word string)) {
	t.Helper()
	layer := Layer(t)
	var files sync.Map // the contents of good, by the path in its URL
	part := func(kind string, data []byte) map[string]any {
		files.Store("good/blobs/"+digest(data), data)
		return map[string]any{"mediaType": kind, "size": len(data), "digest": digest(data)}
	}
	var versions []string // the digests of the manifests
	push = func(word string) {
		config, err := json.Marshal(map[string]any{
			"architecture": runtime.GOARCH, "os": "linux",
			"config": map[string]any{"Env": []string{"PATH=/bin"}, "Entrypoint": []string{"try", "print", word}},
			"rootfs": map[string]any{"type": "layers", "diff_ids": []string{digest(layer)}},
		})
		if err != nil {
			t.Fatal(err)
		}
		manifest, err := json.Marshal(map[string]any{
			"schemaVersion": 2, "mediaType": manifestType, "config": part(configType, config), "layers": []any{part(layerType, layer)},
		})
		if err != nil {
			t.Fatal(err)
		}
		versions = append(versions, digest(manifest))
		files.Store("good/manifests/"+digest(manifest), manifest)
		files.Store("good/manifests/latest", manifest)
	}
	push("begin")
	ended := make(chan struct{})
	fail := func(w http.ResponseWriter, status int, code string) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"errors":[{"code":%q,"message":%q}]}`, code, strings.ToLower(strings.ReplaceAll(code, "_", " ")))
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := strings.TrimPrefix(r.URL.Path, "/v2/")
		stored, _ := files.Load(path)
		switch data, found := stored.([]byte); {
		case path == "":
			w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
		case strings.HasPrefix(path, "slow/"):
			select {
			case <-ended:
			case <-r.Context().Done():
			}
		case strings.HasPrefix(path, "private/"):
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			fail(w, http.StatusUnauthorized, "UNAUTHORIZED")
		case found && strings.HasPrefix(path, "good/manifests/"):
			w.Header().Set("Content-Type", manifestType)
			w.Header().Set("Docker-Content-Digest", digest(data))
			_, _ = w.Write(data)
		case found:
			_, _ = w.Write(data)
		default:
			fail(w, http.StatusNotFound, "MANIFEST_UNKNOWN")
		}
	}))
	address = s.Listener.Addr().String()
	t.Cleanup(func() {
		close(ended)
		s.Close()
		run(t, engine, nil, "rmi", "--force", address+"/good")
		for _, replaced := range versions[:len(versions)-1] {
			run(t, engine, nil, "rmi", "--force", address+"/good@"+replaced)
		}
	})
	return address, push
}

func digest(data []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(data)) }
