package files

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/internal/disk/durable"
	"rcd/wire"
)

const (
	// sendTimeout limits how long an unresponsive cluster can delay a finished download. It is longer
	// than a leader election.
	sendTimeout = 10 * time.Second
	// resendTimeout limits how long earlier receipts can delay another command.
	resendTimeout = 2 * time.Second
	// resendPage is small, so that a slow cluster can still answer a page within resendTimeout.
	resendPage = 100
	// parallelReceipts is the number of concurrent requests to a controller that accepts no pages.
	parallelReceipts = 8
)

// Outbox delivers receipts to a cluster. It stores those that the cluster has not answered in the
// user's cache, from which a later command resends them.
type Outbox struct {
	dir string // "" without a cache directory
}

// OutboxOf returns the outbox for the selected context.
func OutboxOf(conf config.Config) Outbox {
	cache, err := os.UserCacheDir()
	if err != nil {
		return Outbox{}
	}
	return Outbox{filepath.Join(cache, "rc", "receipts", fmt.Sprintf("%.8x", sha256.Sum256([]byte(conf.Context))))}
}

// ReceiptCluster is the part of *client.Client that an Outbox uses.
type ReceiptCluster interface {
	Job(ctx context.Context, id string) (*wire.Job, error)
	ReportFetched(ctx context.Context, jobID string, fetched wire.FetchedRequest) error
	ReportFetchedPage(ctx context.Context, receipts []Receipt) (*wire.FetchedPageResult, error)
}

// CountsAsFetch reports whether a download by this process counts as a fetch. A job's download does
// not, because its temporary files and its files outside --results are deleted automatically.
func CountsAsFetch() bool { return os.Getenv("RC_JOB_ID") == "" }

// Send delivers receipts, and stores the rest after the first one fails. It reports no error,
// because the download has succeeded. local lists the downloaded files. They are flushed to disk
// first, because a host may delete its copy at once.
func (o Outbox) Send(ctx context.Context, c ReceiptCluster, receipts []Receipt, local []string) {
	if len(receipts) == 0 || !CountsAsFetch() || durable.SyncFiles(local) != nil {
		return
	}
	failed := false
	for page := range slices.Chunk(receipts, wire.MaxFetchedPage) {
		answered := make([]bool, len(page))
		if !failed {
			answered = deliver(ctx, c, page)
		}
		for i, r := range page {
			if answered[i] {
				o.remove(r)
			} else {
				o.store(r)
				failed = true
			}
		}
	}
}

// IsEmpty reports whether no receipt awaits Resend.
func (o Outbox) IsEmpty() bool { return len(o.entries()) == 0 }

// Resend delivers as many stored receipts as it can within resendTimeout.
func (o Outbox) Resend(ctx context.Context, c ReceiptCluster) {
	ctx, cancel := context.WithTimeout(ctx, resendTimeout)
	defer cancel()
	for entries := range slices.Chunk(o.entries(), resendPage) {
		var page []Receipt
		var files []string
		for _, e := range entries {
			var r Receipt
			file := filepath.Join(o.dir, e.Name())
			if data, err := os.ReadFile(file); err != nil || json.Unmarshal(data, &r) != nil {
				_ = os.Remove(file) // it can never be sent
				continue
			}
			page = append(page, r)
			files = append(files, file)
		}
		answered := deliver(ctx, c, page)
		for i, file := range files {
			if answered[i] {
				_ = os.Remove(file) // sending it twice is harmless
			}
		}
		if slices.Contains(answered, false) {
			return
		}
	}
}

// deliver sends a page of receipts, and reports for each whether it needs no further attempt.
func deliver(ctx context.Context, c ReceiptCluster, page []Receipt) (answered []bool) {
	if len(page) == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	_, err := c.ReportFetchedPage(limited, page) // the refusal of a single receipt is final
	if errors.Is(err, client.ErrUnknownRoute) {
		return deliverSingly(ctx, c, page)
	}
	return slices.Repeat([]bool{isAnswered(err)}, len(page))
}

// deliverSingly is deliver for a 0.10.0 controller. It stops after the first failure.
func deliverSingly(ctx context.Context, c ReceiptCluster, page []Receipt) (answered []bool) {
	answered = make([]bool, len(page))
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(parallelReceipts)
	for i, r := range page {
		requests.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, sendTimeout)
			defer cancel()
			job, err := c.Job(ctx, r.Job)
			if err == nil && job.SubmittedAt.Equal(r.SubmittedAt) {
				err = report(ctx, c, r)
			}
			if answered[i] = isAnswered(err); answered[i] {
				return nil
			}
			return err
		})
	}
	_ = requests.Wait()
	return answered
}

// report sends a receipt. A controller that cannot record downloads rejects the field Download as
// unknown, but passes the rest on to the host.
func report(ctx context.Context, c ReceiptCluster, r Receipt) error {
	err := c.ReportFetched(ctx, r.Job, r.Request)
	if rejection, rejected := errors.AsType[*client.APIError](err); rejected && rejection.Status == http.StatusBadRequest {
		r.Request.Download = ""
		return c.ReportFetched(ctx, r.Job, r.Request)
	}
	return err
}

// isAnswered reports whether a request succeeded, or was rejected for a reason that cannot change.
func isAnswered(err error) bool {
	rejection, rejected := errors.AsType[*client.APIError](err)
	if !rejected {
		return err == nil
	}
	switch rejection.Status {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusConflict:
		return true
	}
	return false
}

func (o Outbox) entries() []os.DirEntry {
	entries, _ := os.ReadDir(o.dir) // it usually does not exist
	return entries
}

func (o Outbox) fileOf(r Receipt) string {
	return filepath.Join(o.dir, fmt.Sprintf("%.16x", sha256.Sum256([]byte(r.Job+" "+string(r.Request.Download)))))
}

// store ignores errors. Without the receipt, the cluster keeps the results until the next download.
func (o Outbox) store(r Receipt) {
	if data, err := json.Marshal(r); err == nil && os.MkdirAll(o.dir, 0o700) == nil {
		_ = os.WriteFile(o.fileOf(r), data, 0o600)
	}
}

// remove deletes an earlier receipt for the same job, which must not replace the newer one.
func (o Outbox) remove(r Receipt) {
	if o.dir != "" {
		_ = os.Remove(o.fileOf(r)) // it usually does not exist
	}
}
