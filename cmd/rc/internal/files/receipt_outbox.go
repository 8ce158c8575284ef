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
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/client"
	"rcd/cmd/rc/internal/config"
	"rcd/internal/durable"
	"rcd/wire"
)

const (
	// sendTimeout limits how long an unresponsive cluster can delay a finished download. It is longer
	// than a leader election.
	sendTimeout = 10 * time.Second
	// resendTimeout limits how long earlier receipts can delay another command.
	resendTimeout = 2 * time.Second
	// parallelReceipts is the number of concurrent requests for an array.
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
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(parallelReceipts)
	for _, r := range receipts {
		requests.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, sendTimeout)
			defer cancel()
			err := report(ctx, c, r)
			if isAnswered(err) {
				o.remove(r)
				return nil
			}
			o.store(r)
			return err
		})
	}
	_ = requests.Wait()
}

// IsEmpty reports whether no receipt awaits Resend.
func (o Outbox) IsEmpty() bool { return len(o.entries()) == 0 }

// Resend delivers as many stored receipts as it can within resendTimeout.
func (o Outbox) Resend(ctx context.Context, c ReceiptCluster) {
	ctx, cancel := context.WithTimeout(ctx, resendTimeout)
	defer cancel()
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(parallelReceipts)
	for _, e := range o.entries() {
		requests.Go(func() error { return resend(ctx, c, filepath.Join(o.dir, e.Name())) })
	}
	_ = requests.Wait()
}

// resend delivers the receipt in a file, and removes the file unless it returns an error.
func resend(ctx context.Context, c ReceiptCluster, file string) error {
	var r Receipt
	if data, err := os.ReadFile(file); err == nil && json.Unmarshal(data, &r) == nil {
		job, err := c.Job(ctx, r.Job)
		if err == nil && job.SubmittedAt.Equal(r.SubmittedAt) {
			err = report(ctx, c, r)
		}
		if !isAnswered(err) {
			return err
		}
	}
	_ = os.Remove(file) // sending it twice is harmless
	return nil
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
