package transfer

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/internal/clock"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

const cluster = "c"

// fakeHost is an agent and its controllers, which have lost all earlier results.
type fakeHost struct {
	stop    context.CancelFunc
	running sync.WaitGroup
	silence time.Duration
	starts  time.Duration // for how long jobs start
	layers  []model.Layer
	fetch   func(sum string) ([]byte, error)
	respond func(context.Context) error // to each report; may be nil

	mu      sync.Mutex // guards the fields below
	busy    bool       // no upload may start, and a copy job runs
	changed chan struct{}
	before  func(context.Context, wire.Upload) error // of each upload; may be nil
	uploads int
	caching bool // the leader awaits the objects of a cache upload
	reports []wire.ResultsReport
}

func newManager(t *testing.T) (*Manager, *fakeHost) {
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	files, err := workdir.Open(t.Context(), workdir.Config{
		DataDir: t.TempDir(), BootID: "boot", Log: log,
		InUse: func(uint64) bool { return false },
		Table: func() workdir.Table { return workdir.Table{Cluster: cluster} },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	s := &fakeHost{stop: stop, changed: make(chan struct{})}
	return New(ctx, s, files, log), s
}

func (s *fakeHost) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *fakeHost) setBusy(busy bool) {
	s.with(func() {
		close(s.changed)
		s.busy, s.changed = busy, make(chan struct{})
	})
}

func (*fakeHost) DialFollower() (Controllers, error) { return nil, client.ErrUnreachable }

func (s *fakeHost) Dial() (Controllers, error)   { return s, nil }
func (s *fakeHost) LeaderSilence() time.Duration { return s.silence }
func (*fakeHost) Close()                         {}

func (s *fakeHost) AwaitStarts(ctx context.Context) {
	if s.starts > 0 {
		_ = clock.Sleep(ctx, s.starts) // the upload sees the end of ctx itself
	}
}

func (s *fakeHost) MayUpload(wire.Upload) (may bool) {
	s.with(func() { may = !s.busy })
	return may
}

func (s *fakeHost) JobsChanged() (changed <-chan struct{}) {
	s.with(func() { changed = s.changed })
	return changed
}

func (s *fakeHost) BundleObject(_ context.Context, _, sum string) ([]byte, error) {
	return s.fetch(sum)
}

func (s *fakeHost) JobLayers(context.Context, string) (wire.Layers, error) {
	return wire.Layers{Layers: slices.Clone(s.layers)}, nil
}

func (*fakeHost) ResultsObject(context.Context, string, model.LayerPart, string) ([]byte, error) {
	return nil, client.ErrBundleLost
}

func (s *fakeHost) UploadResults(ctx context.Context, u wire.Upload, source client.BundleSource) (client.StoredBundle, error) {
	var before func(context.Context, wire.Upload) error
	s.with(func() { before = s.before; s.uploads++ })
	if before != nil {
		if err := before(ctx, u); err != nil {
			return client.StoredBundle{}, err
		}
	}
	manifest, err := bundle.DecodeManifest(source.Manifest)
	if err != nil {
		return client.StoredBundle{}, err
	}
	for _, ref := range manifest.Objects() {
		if _, err := source.Object(ref.Sum); err != nil {
			return client.StoredBundle{}, fmt.Errorf("read the files: %w", err)
		}
	}
	return client.StoredBundle{ID: bundle.SumOf(source.Manifest).String()}, nil
}

func (s *fakeHost) ReportResults(ctx context.Context, _ string, report wire.ResultsReport) error {
	s.with(func() { s.reports = append(s.reports, report) })
	if s.respond != nil {
		return s.respond(ctx)
	}
	return nil
}

// OfferResults begins a cache upload or, like the leader, ends one whose manifest is repeated.
func (s *fakeHost) OfferResults(ctx context.Context, job model.JobRef, source client.BundleSource) error {
	var repeated bool
	s.with(func() { repeated, s.caching = s.caching, !s.caching })
	if repeated {
		return nil
	}
	_, err := s.UploadResults(ctx, wire.Upload{JobRef: job}, source)
	if err == nil {
		s.with(func() { s.caching = false })
	}
	return err
}

func (s *fakeHost) IsCopying(uint64) (copying bool) {
	s.with(func() { copying = s.busy })
	return copying
}
