package web

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultfs"
	"rcd/internal/files/bundle/resultlist"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// This file reads the results of a job on one host, as rc files and rc cp do. It writes nothing to a disk. Each
// request to a host is a copy, and so several entries of the Raft log.

const (
	// maxList limits a list of results in bytes, which is in memory. It has room for about 100,000 files.
	maxList = 8 << 20
	// hostPatience limits the wait for the list of a host. It leaves a page the time to read the stored results instead.
	hostPatience = 6 * time.Second

	// These are codes of package fsm, which the dashboard does not import.
	codeNotOwner   = "not_job_owner"
	codeHostSilent = "host_silent"
)

var errTooLarge = errors.New("too large")

// owns reports whether the person can be the owner of a job. The controllers also compare the tokens, and only those
// if the person has no name. Unlike mine, it makes no exception for administrators.
func (v *visit) owns(j *wire.Job) bool {
	return (v.admin() || v.me.Role == model.RoleClient.String()) && (v.name == "" || v.name == j.Submitter)
}

// hasResults reports whether a job has run in a directory of its own.
func hasResults(j *wire.Job) bool {
	hasDirectory := j.Bundle != nil || j.Files || len(j.Results)+len(j.From) > 0 || j.Resume != ""
	return hasDirectory && j.Work != nil && len(j.Work.Hosts) > 0
}

// refusal returns an error that a page shows with a status.
func refusal(status int, format string, args ...any) error {
	return &client.APIError{Status: status, Message: fmt.Sprintf(format, args...)}
}

func hasCode(err error, code string) bool {
	refused, ok := errors.AsType[*client.APIError](err)
	return ok && refused.Code == code
}

// resultSource has the results of one rank.
type resultSource struct {
	*client.Client
	visit *visit
	job   *wire.Job
	ranks []wire.Job
}

// fromOtherOrigin reports whether a page of another origin has caused the request. Such a page must not start copies.
// Browsers send the cookie for its links, and from the same site also for its pictures.
func (v *visit) fromOtherOrigin() bool {
	site := v.r.Header.Get("Sec-Fetch-Site")
	return site == "cross-site" || site == "same-site"
}

// resultSource returns the source and the path that a request names, if the person owns the job.
func (v *visit) resultSource() (*resultSource, string, error) {
	id, name := v.r.PathValue("id"), cmp.Or(v.r.URL.Query().Get("path"), ".")
	if v.fromOtherOrigin() {
		return nil, "", redirect(pathOf("jobs", id))
	}
	s, err := v.sourceOf(id)
	if err != nil {
		return nil, "", err
	}
	if !fs.ValidPath(strings.ToValidUTF8(name, "?")) || strings.Contains(name, "\x00") {
		return nil, "", refusal(http.StatusBadRequest, "%.100q is not a path in the job's directory.", name)
	}
	return s, name, nil
}

// sourceOf returns the source of a job's results, if the person owns the job.
func (v *visit) sourceOf(id string) (*resultSource, error) {
	view, err := v.JobView(v.ctx, id)
	if err != nil {
		return nil, err
	}
	j := &view.Job
	if i := slices.IndexFunc(view.Ranks, func(rank wire.Job) bool { return rank.ID == j.ID }); i >= 0 {
		j = &view.Ranks[i]
	}
	switch {
	case !v.owns(j):
		return nil, refusal(http.StatusForbidden, "Job %s belongs to %s, and only its owner can read its results.", j.ID, j.Submitter)
	case !hasResults(j) && !hasOutputVolume(j):
		return nil, refusal(http.StatusNotFound, "%s has no results. Results are available once a job has started with --sync, --results or an output volume.", j.ID)
	}
	return &resultSource{v.Client, v, j, view.Ranks}, nil
}

func (s *resultSource) host() string {
	if !hasResults(s.job) {
		return s.job.Host()
	}
	return strings.Join(s.job.Work.Hosts, ", ")
}

// resultFile is a file or a link.
type resultFile struct {
	bundle.Entry
	stored bool // on the controllers; otherwise on the host
}

// listResults returns the results at or below a path, sorted by path. warning explains why some may
// be missing or out of date.
func (s *resultSource) listResults(ctx context.Context, name string) (files []resultFile, warning string, err error) {
	add := func(e bundle.Entry, isStored bool) {
		if e.Type != bundle.Dir && slashpath.WithinRelative(string(e.Path), name) {
			files = append(files, resultFile{e, isStored})
		}
	}
	var storedErr error
	addStored := func() bool {
		var results *resultfs.Results
		if results, storedErr = s.openStored(ctx); storedErr == nil {
			for e := range results.List(name) {
				add(e, true)
			}
		}
		return storedErr == nil
	}
	version := s.job.Work.StoredVersion()
	final := version != nil && version.Complete && s.job.KeptBy == "" // the owner can change a kept directory
	hasStored := final && addStored()
	if hasStored && !s.job.Work.LacksRest() {
		return files, "", nil
	}
	switch err := s.listHost(ctx, func(e bundle.Entry) { add(e, false) }); {
	case err == nil:
	case hasCode(err, codeNotOwner):
		return nil, "", err
	case errors.Is(err, errTooLarge):
		warning = "The job has too many files, so some are missing here. List all with: rc files " + s.job.ID
	case hasStored:
		warning = "Files outside --results may be missing or out of date. " + s.whyNotOnHost(err)
	case version != nil && !final && addStored():
		warning = "These are the stored results, and later changes are missing. " + s.whyNotOnHost(err)
	case s.job.Work.Unsaved == model.UnsavedEvicted.String():
		warning = "The controllers have deleted the last copy of the results, because unfinished jobs needed the disk space. Run the job again to recreate the results."
	case errors.Is(storedErr, resultfs.ErrLongList):
		warning = "The job has too many files for the dashboard. List them with: rc files " + s.job.ID
	case storedErr != nil && !errors.Is(storedErr, client.ErrBundleLost):
		warning = "The stored results cannot be read now. " + s.whyNotOnHost(err)
	default:
		warning = "The controllers have no copy of the results. " + s.whyNotOnHost(err)
	}
	slices.SortStableFunc(files, func(a, b resultFile) int { return bundle.ComparePaths(a.Path, b.Path) })
	return slices.CompactFunc(files, func(a, b resultFile) bool { return bytes.Equal(a.Path, b.Path) }), warning, nil
}

// whyNotOnHost explains the error of a request to the host, with the next step.
func (s *resultSource) whyNotOnHost(err error) string {
	switch {
	case errors.Is(err, filecopy.ErrDeleted):
		return fmt.Sprintf("Host %s has deleted the job's directory. Run the job again to get its files.", s.host())
	case hasCode(err, codeHostSilent), errors.Is(err, filecopy.ErrSilent), errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("Host %s is not responding. Try again when it is back; rc hosts shows its state.", s.host())
	}
	failed := suggest.Textf("The request to host %s failed: %s", s.host(), messageOf(err))
	return failed.With(s.visit.stepsOf(err)...).With(suggest.RC("Try again, or use", "files", s.job.ID)).String()
}

func (s *resultSource) openStored(ctx context.Context) (*resultfs.Results, error) {
	results, err := s.openVersion(ctx, s.AllStoredResults)
	if errors.Is(err, client.ErrBundleLost) && s.job.Work.Rest != nil && s.job.Work.Stored != nil { // the rest can expire first
		return s.openVersion(ctx, s.StoredResults)
	}
	return results, err
}

func (s *resultSource) openVersion(ctx context.Context, parts func(context.Context, string) (model.Layer, error)) (*resultfs.Results, error) {
	layer, err := parts(ctx, s.job.ID)
	if err != nil {
		return nil, err
	}
	var sources []resultfs.Source
	for _, part := range layer.Parts {
		if part.Bundle != "" && part.Job == s.job.ID {
			fetch := func(ctx context.Context, sum string) ([]byte, error) {
				return s.ResultsObject(ctx, s.job.ID, part, sum)
			}
			sources = append(sources, resultfs.Source{Bundle: part.Bundle, Fetch: fetch, MaxList: maxList})
		}
	}
	return resultfs.Open(ctx, sources)
}

// onHost runs one copy on the host. After an error, it ends the copy without waiting for a host that may be gone.
func (s *resultSource) onHost(ctx context.Context, run func(io.ReadWriteCloser) error) error {
	opened, err := s.OpenCopy(ctx, client.CopyOptions{JobID: s.job.ID, Submitter: s.job.Submitter})
	if err != nil {
		return err
	}
	if err = run(opened); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = opened.Abandon(ctx) // it may have ended
	}
	return err
}

// listHost calls each for the results in the directory of the job. With errTooLarge, it has done so for the first ones.
func (s *resultSource) listHost(ctx context.Context, each func(bundle.Entry)) error {
	ctx, cancel := context.WithTimeout(ctx, hostPatience)
	defer cancel()
	list := boundedBuffer{limit: maxList}
	err := s.onHost(ctx, func(conn io.ReadWriteCloser) error {
		return filecopy.ListResults(ctx, conn, &list, filecopy.Options{})
	})
	if err != nil && !errors.Is(err, errTooLarge) {
		return err
	}
	_, cut := resultlist.Read(bytes.NewReader(list.data), each)
	if err == nil {
		return cut
	}
	return err
}

// boundedBuffer collects up to limit bytes, and then fails with errTooLarge.
type boundedBuffer struct {
	data  []byte
	limit int
	full  bool // it has refused bytes
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if len(b.data)+len(p) > b.limit {
		room := b.limit - len(b.data)
		b.data, b.full = append(b.data, p[:room]...), true
		return room, errTooLarge
	}
	b.data = append(b.data, p...)
	return len(p), nil
}

// send calls open with the size of a file, and writes the file to its result. It fails with errTooLarge before that
// if the file has more than limit bytes.
func (s *resultSource) send(ctx context.Context, name string, isStored bool, limit int64, open func(size int64) io.Writer) error {
	checked := func(size int64) (io.Writer, error) {
		if size > limit {
			return nil, errTooLarge
		}
		return open(size), nil
	}
	if !isStored {
		return s.onHost(ctx, func(conn io.ReadWriteCloser) error {
			// A browser that is slow, but within writeTimeout, also keeps the host silent.
			return filecopy.PullFile(ctx, conn, s.pathOnHost(name), filecopy.Options{Silence: writeTimeout}, checked)
		})
	}
	if !hasResults(s.job) {
		return fs.ErrNotExist
	}
	results, err := s.openStored(ctx)
	if err != nil {
		return err
	}
	info, err := results.Stat(name)
	if err != nil {
		return err
	}
	if info.IsDir() {
		return filecopy.ErrNotFile
	}
	file, err := results.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	out, err := checked(info.Size())
	if err == nil {
		_, err = io.Copy(out, file)
	}
	return err
}

// read is send into memory.
func (s *resultSource) read(ctx context.Context, name string, isStored bool, limit int64) ([]byte, error) {
	var data bytes.Buffer
	err := s.send(ctx, name, isStored, limit, func(int64) io.Writer { return &data })
	return data.Bytes(), err
}

// head returns the first bytes of a file of any size, and whether it has more. It then stops reading.
func (s *resultSource) head(ctx context.Context, name string, isStored bool, limit int) (data []byte, more bool, err error) {
	first := boundedBuffer{limit: limit}
	err = s.send(ctx, name, isStored, math.MaxInt64, func(int64) io.Writer { return &first })
	if first.full {
		return first.data, true, nil
	}
	return first.data, false, err
}

// pathOnHost returns the path of a result for a copy, which starts in the --cwd of the job.
func (s *resultSource) pathOnHost(name string) string {
	if v, found := s.outputVolumeOf(name); found {
		return s.volumePathOnHost(v, name)
	}
	if s.job.Cwd != "" {
		return s.job.Directory + "/" + name
	}
	return "./" + name
}
