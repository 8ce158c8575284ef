package transfer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

// uploadBoth requests the file out and then the rest, and checks the reports.
func uploadBoth(t *testing.T, m *Manager, s *fakeHost, want string) {
	t.Helper()
	u := uploadOf(1, 5)
	u.Results, u.Served = []string{"out"}, true
	m.SetUploads(wire.Directories{Uploads: []wire.Upload{u}, MaxBytes: 10})
	<-time.After(time.Second)
	u.Part = model.PartRest
	m.SetUploads(wire.Directories{Uploads: []wire.Upload{u}, MaxBytes: 10})
	s.after(t, time.Second, want)
}

func TestEachPartHasAReportWithTheSizesOfBoth(t *testing.T) {
	for want, sizes := range map[string]model.ResultSizes{
		"2 ok ok":        {Files: 1, Bytes: 9, RestFiles: 1, RestBytes: 8},
		"1 ok empty":     {Files: 1, Bytes: 9},
		"1 ok too_large": {Files: 1, Bytes: 9, RestFiles: 1, RestBytes: 11},
		"1 too_large ok": {Files: 1, Bytes: 11, RestFiles: 1, RestBytes: 8},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, s, dir := idleUploader(t)
			for name, size := range map[string]int64{"out": sizes.Bytes, "ckpt": sizes.RestBytes} {
				if size == 0 {
					continue
				}
				if err := os.WriteFile(filepath.Join(dir, name), make([]byte, size), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			uploadBoth(t, m, s, want)
			for i, r := range s.reports {
				if r.Part != model.Part(i) || r.Sizes == nil || *r.Sizes != sizes {
					t.Errorf("report %d has part %d and the sizes %+v, want %+v", i, r.Part, r.Sizes, sizes)
				}
			}
		})
	}
}

func TestARestThatCannotBeListedDoesNotFailThePaths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s, dir := idleUploader(t)
		root, err := os.OpenRoot(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = root.Close() }()
		tooLong := strings.Repeat(strings.Repeat("d", 255)+"/", bundle.MaxPath/256+1) // unlike a mode, it also stops root
		for _, name := range []string{"out", tooLong} {
			if err := root.MkdirAll(name, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		uploadBoth(t, m, s, "1 ok failed")
		if sizes := s.reports[0].Sizes; sizes != nil {
			t.Errorf("the report has the incomplete sizes %+v", sizes)
		}
	})
}
