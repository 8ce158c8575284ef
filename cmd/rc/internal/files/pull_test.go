package files

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultfs"
)

func TestPullRequestsSeveralStoredFilesAtOnceAndOnlyTheWantedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := map[string][]byte{}
		put := func(object []byte) bundle.Ref {
			objects[bundle.SumOf(object).String()] = object
			return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
		}
		var manifest bundle.Manifest
		var entries []bundle.Entry
		for i := range 40 { // each file is one object, and contains its name
			name := fmt.Appendf(nil, "%02d", i)
			entries = append(entries, bundle.Entry{Path: name, Type: bundle.File, Mode: 0o644, Size: 2})
			manifest.Data = append(manifest.Data, put(name))
		}
		manifest.Lists = []bundle.Ref{put(bundle.EncodeList(entries))}
		var requests, running atomic.Int64
		var sawEight atomic.Bool
		fetch := func(_ context.Context, sum string) ([]byte, error) {
			requests.Add(1)
			if running.Add(1) == 8 {
				sawEight.Store(true)
			}
			defer running.Add(-1)
			time.Sleep(60 * time.Millisecond)
			return objects[sum], nil
		}
		results, err := resultfs.Open(t.Context(), []resultfs.Source{{Bundle: put(manifest.Encode()).Sum.String(), Fetch: fetch}})
		if err != nil {
			t.Fatal(err)
		}
		wanted := make([]File, 20)
		for i := range wanted {
			wanted[i].Path, wanted[i].stored = string(entries[i].Path), results
		}
		requests.Store(0)
		to := t.TempDir()
		if _, err := Pull(t.Context(), nil, "", wanted, to, filecopy.Options{Progress: func(filecopy.Progress) {}}); err != nil {
			t.Fatal(err)
		}
		if requests.Load() != 20 || !sawEight.Load() {
			t.Errorf("%d requests, want 20; eight at once: %t", requests.Load(), sawEight.Load())
		}
		for _, f := range wanted {
			if got, err := os.ReadFile(filepath.Join(to, f.Path)); err != nil || string(got) != f.Path {
				t.Errorf("%s contains %q, %v", f.Path, got, err)
			}
		}
	})
}
