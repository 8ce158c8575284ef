package workdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/internal/files/edits"
	"rcd/model"
)

// rc push reaches the agent through a copy job, which only the target job's owner can start.

// These prefixes, followed by a copy job's ID, name that job's pipes.
const (
	pushRequestsPrefix  = "push-requests-"
	pushResponsesPrefix = "push-responses-"
)

// maxPushedFile keeps the sum of a request's sizes from overflowing.
const maxPushedFile = 1 << 50

func pushPipes(root string, copy uint64) (requests, responses string) {
	return filepath.Join(root, pushRequestsPrefix+model.JobID(copy)), filepath.Join(root, pushResponsesPrefix+model.JobID(copy))
}

// PushPipes creates the pipes through which a copy job can push files into a job's directory.
func (d *Dirs) PushPipes(j Job, copy uint64) (requests, responses string, err error) {
	requests, responses = pushPipes(filepath.Dir(d.Path(j)), copy)
	return requests, responses, cmp.Or(makePipe(requests, j), makePipe(responses, j))
}

// ServePush answers the requests on a copy job's pipes until the copy job closes them or ctx ends,
// and then removes them. accepts returns an error unless the job can receive files at that moment.
func (d *Dirs) ServePush(ctx context.Context, number, copy uint64, accepts func(dir string) error) {
	for _, root := range d.Roots() {
		requests, responses := pushPipes(root, copy)
		if out, err := awaitReader(ctx, responses); err == nil {
			d.servePushPipes(ctx, filepath.Join(root, model.JobID(number)), requests, out, accepts)
			_ = out.Close()
		}
		_ = os.Remove(requests) // Sweep retries after a failure
		_ = os.Remove(responses)
	}
}

func (d *Dirs) servePushPipes(ctx context.Context, dir, requests string, out *os.File, accepts func(string) error) {
	in, err := os.OpenFile(requests, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return
	}
	defer func() { _ = in.Close() }()
	defer context.AfterFunc(ctx, func() { _, _ = in.Close(), out.Close() })()
	for {
		var request edits.Request
		if edits.Read(in, &request) != nil {
			return
		}
		verdicts, err := d.push(ctx, dir, request, in, accepts)
		response := edits.Response{Verdicts: verdicts}
		if err != nil {
			response.Error = []byte(err.Error())
		}
		if edits.Write(out, response) != nil {
			return
		}
	}
}

// dataSize validates a request, and returns the number of bytes that follow it.
func dataSize(request edits.Request) (size int64, err error) {
	if len(request.Files) > edits.MaxFiles {
		return 0, errors.New("too many files in one push request")
	}
	for _, f := range request.Files {
		name := string(f.Path)
		inside := filepath.IsLocal(name) && filepath.Clean(name) == name && name != "."
		storable := len(name) <= bundle.MaxPath && !strings.Contains(name, "\x00")
		sized := f.Size >= 0 && f.Size <= maxPushedFile
		lacksChecksum := request.Write && f.Contents == ""
		if !inside || !storable || !sized || lacksChecksum {
			return 0, fmt.Errorf("invalid file %.100q in a push request", name)
		}
		if request.Write {
			size += f.Size
		}
	}
	return size, nil
}

// push handles one request. After an error, it returns the verdicts so far.
func (d *Dirs) push(ctx context.Context, dir string, request edits.Request, in io.Reader, accepts func(string) error) (verdicts []edits.Verdict, err error) {
	size, err := dataSize(request)
	if err != nil {
		return nil, err
	}
	data := io.LimitReader(in, size)
	defer func() { _, _ = io.Copy(io.Discard, data) }() // the client sends everything before it reads an error
	if err := accepts(dir); err != nil {
		return nil, err
	}
	if request.Write {
		if err := d.free(ctx, filepath.Dir(dir), room.Space{Bytes: size, Files: int64(len(request.Files))}); err != nil {
			return nil, err
		}
	}
	base, closeBase, err := d.openBaseline(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer closeBase()
	journal, release := d.journals.open(dir)
	defer release()
	user, stash, err := openStash(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(stash) }()
	log, err := os.OpenFile(journalFile(dir), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, log.Close()) }()
	submitted := sync.OnceValue(func() submitIndex { return indexOf(ctx, d.cachedSubmit(dir)) })
	p := &pusher{
		dir: dir, user: user, stash: stash, journal: journal, log: log, accepts: accepts,
		initial: base, base: withPushed{addGiven(base, UseOf(dir)), journal},
		mountPoints: strings.FieldsFunc(readOrigin(dir).MountPoints, func(r rune) bool { return r == 0 }),
	}
	for _, f := range request.Files {
		var verdict edits.Verdict
		if request.Write {
			verdict, err = p.receive(f, data)
		} else {
			verdict, err = p.compare(f, submitted)
		}
		if errors.Is(err, fs.ErrPermission) || isGone(err) {
			verdict = edits.Blocked
		} else if errors.Is(err, unix.EDQUOT) {
			return verdicts, fmt.Errorf("cannot write to %q: %w; delete some of your files on the host or ask an operator to raise the quota, and run the command again", f.Path, unix.EDQUOT)
		} else if err != nil {
			return verdicts, fmt.Errorf("%q: %w", f.Path, err)
		}
		verdicts = append(verdicts, verdict)
	}
	return verdicts, nil
}

// openStash opens dir's stash (see push_journal.go), and also returns the job's user. That user can
// reach the stash only through the returned descriptor.
func openStash(dir string) (user *proc.User, fd int, err error) {
	if user, err = userOf(dir); err == nil {
		err = os.MkdirAll(stashDir(dir), 0o700)
	}
	if err == nil && user != nil {
		err = os.Lchown(stashDir(dir), int(user.UID), int(user.GID))
	}
	if err != nil {
		return nil, -1, err
	}
	fd, err = openAt(unix.AT_FDCWD, stashDir(dir), dirFlags)
	return user, fd, err
}
