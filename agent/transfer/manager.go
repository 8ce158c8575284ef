package transfer

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

// retryPause is the delay before a download or upload is retried.
const retryPause = time.Second

// Host is what a Manager needs from the agent. No method may call the Manager.
type Host interface {
	// Dial returns a client for the currently known controllers. The caller closes it.
	Dial() (Controllers, error)
	// DialFollower is like Dial, but connects to a follower. It fails if there is none.
	DialFollower() (Controllers, error)
	// MayUpload reports whether an upload can start without conflicting with the host's jobs. It is
	// called under the Manager's lock, so a later StopUploads sees every allowed upload.
	MayUpload(wire.Upload) bool
	// JobsChanged returns a channel that is closed when the result of MayUpload may have changed.
	JobsChanged() <-chan struct{}
	// AwaitStarts waits briefly for jobs that are starting, or until ctx is canceled.
	AwaitStarts(ctx context.Context)
	// IsCopying reports whether a copy job, such as a fetch, is using a directory.
	IsCopying(directory uint64) bool
	// LeaderSilence returns the time since the agent last heard from a leader.
	LeaderSilence() time.Duration
}

// Controllers is the part of client.Client that fetches bundles and stores results.
type Controllers interface {
	BundleObject(ctx context.Context, jobID, sum string) ([]byte, error)
	JobLayers(ctx context.Context, jobID string) (wire.Layers, error)
	ResultsObject(ctx context.Context, readerID string, part model.LayerPart, sum string) ([]byte, error)
	ReadServed(ctx context.Context, jobID string, read wire.ServedRead, out io.Writer) error
	UploadResults(ctx context.Context, u wire.Upload, source client.BundleSource) (client.StoredBundle, error)
	// OfferResults performs a cache upload; see Manager.CacheResults.
	OfferResults(ctx context.Context, job model.JobRef, source client.BundleSource) error
	ReportResults(ctx context.Context, jobID string, report wire.ResultsReport) error
	Close()
}

// Manager runs a host's transfers. It is safe for concurrent use, but callers must not hold a lock
// that the Host's methods acquire.
type Manager struct {
	ctx     context.Context // ends when the agent stops
	host    Host
	files   *workdir.Dirs
	log     *slog.Logger
	changed chan struct{}  // capacity 1; wakes Run
	wait    sync.WaitGroup // the uploads that Run has started

	hashing  sync.Mutex    // held while results are hashed for a cache upload
	caching  chan struct{} // capacity 1; full while unfetched results are sent to the cache
	receipts sync.Map      // by directory, a *context.CancelFunc that ends a cache upload's wait
	progress sync.Map      // by job number, the wire.Fetch of a download from other hosts

	mu      sync.Mutex // guards the fields below and all uploads; acquire before the host's lock
	list    wire.Directories
	uploads map[uploadKey]*upload
}

// New returns a Manager for an agent that stops when ctx ends. It uploads nothing until Run is called.
func New(ctx context.Context, host Host, files *workdir.Dirs, log *slog.Logger) *Manager {
	return &Manager{
		ctx: ctx, host: host, files: files, log: log,
		changed: make(chan struct{}, 1), uploads: map[uploadKey]*upload{}, caching: make(chan struct{}, 1),
	}
}
