package fetch

import (
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/filecopy"
	"rcd/internal/disk/durable"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultfs"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// Directories downloads all results in a job's unfetched directories straight from their hosts, so
// it needs no record of the job. Each directory gets a local one in o.Here, in which no file is
// replaced. Of the other options, only Array, Progress and Note apply. dirs must not be empty.
func Directories(ctx context.Context, owner *client.Client, dirs []wire.UnfetchedResults, o Options) (*Report, error) {
	here, err := filepath.Abs(o.Here)
	if err != nil {
		return nil, err
	}
	id := dirs[0].JobID
	report := &Report{
		Fetched: failure.Fetched{Directory: here, Written: []string{}}, ID: id, ended: true, here: here,
		none: id + " has written no files",
	}
	for _, dir := range dirs {
		// The name j-12 is for the job's final results, which a normal fetch would put there.
		name := id
		if len(dirs) > 1 || dir.Kind == wire.UnfetchedEarlierAttempt {
			name = fmt.Sprintf("%s.%s.%s", id, dir.Host, dir.LeaseID)
		}
		if err := pullDirectory(ctx, owner, dir, path.Join(o.Array, name), o, report); err != nil {
			return report, fmt.Errorf("download the results of job %s from host %s: %w", id, dir.Host, err)
		}
	}
	return report, nil
}

// pullDirectory downloads one directory to name in report.Directory, and then sends its receipt.
func pullDirectory(ctx context.Context, owner *client.Client, dir wire.UnfetchedResults, name string, o Options, report *Report) error {
	results, version, err := resultfs.OpenServed(ctx, func(ctx context.Context, version string, from, until int64, out io.Writer) error {
		return owner.ReadUnfetched(ctx, dir, version, from, until, out)
	})
	if err != nil {
		return err
	}
	here, err := os.OpenRoot(report.Directory)
	if err != nil {
		return err
	}
	defer func() { _ = here.Close() }()
	top, _, _ := strings.Cut(name, "/")
	if err := makeMarked(here, top); err != nil {
		return err
	}
	if err := staging.MakeRealDirectory(here, name, 0o777); err != nil {
		return err
	}
	var missing, all []string
	for e := range results.List(".") {
		local := path.Join(name, string(e.Path))
		all = append(all, filepath.Join(report.Directory, filepath.FromSlash(local)))
		if _, err := here.Lstat(local); err != nil && e.Type != bundle.Dir {
			missing = append(missing, local)
		} else if e.Type != bundle.Dir {
			report.Unchanged++
		}
	}
	var existing keepExisting
	copied, err := pullResults(ctx, results, filepath.Join(report.Directory, name), filecopy.Options{
		Guard: &existing, Silence: client.DefaultCopySilence, Progress: o.Progress, Note: o.Note,
	})
	for _, local := range missing {
		if info, err := here.Lstat(local); err == nil {
			report.Written = append(report.Written, local)
			report.Bytes += info.Size()
		} else {
			report.Missing++
		}
	}
	report.Sent += copied.Sent
	report.Unchanged -= len(existing.kept)
	switch {
	case err != nil:
		return err
	case len(existing.kept) > 0:
		return fmt.Errorf("kept %s in %s with other contents than the job's, such as %s; fetch in another directory, or remove your version",
			textfmt.Count(len(existing.kept), "file"), name, localpath.Quoted(slices.Min(existing.kept)))
	case copied.Unread > 0, report.Missing > 0:
		return &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: "some files could not be copied"}
	case !files.CountsAsFetch():
		return nil
	}
	if err := durable.SyncFiles(all); err != nil { // the host may delete its copy at once
		return err
	}
	return owner.ReportUnfetchedRead(ctx, dir, version)
}

func pullResults(ctx context.Context, results *resultfs.Results, to string, options filecopy.Options) (filecopy.Result, error) {
	results, stop := results.ReadAhead(ctx, func(string) bool { return true })
	defer stop()
	offer, err := filecopy.RequestFS(ctx, results, ".", options)
	if err != nil {
		return filecopy.Result{}, err
	}
	return filecopy.PullOffers(ctx, []*filecopy.Offer{offer}, ".", to, options)
}

// keepExisting is a filecopy.Guard that protects every local file.
type keepExisting struct {
	mu   sync.Mutex // guards kept during the copy
	kept []string   // the files that differ from the job's
}

func (*keepExisting) Protects(filecopy.Arrival) bool { return true }

func (k *keepExisting) Kept(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.kept = append(k.kept, name)
}
