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
		failed = failed || !deliver(ctx, c, page)
		for _, r := range page {
			if failed {
				o.store(r)
			} else {
				o.remove(r)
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
		if !deliver(ctx, c, page) {
			return
		}
		for _, file := range files {
			_ = os.Remove(file) // sending it twice is harmless
		}
	}
}

// deliver sends a page of receipts, and reports whether they need no further attempt.
func deliver(ctx context.Context, c ReceiptCluster, page []Receipt) (answered bool) {
	if len(page) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	_, err := c.ReportFetchedPage(ctx, page) // the refusal of a single receipt is final
	return isAnswered(err)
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
