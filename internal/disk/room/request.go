//go:build unix

package room

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

// A request is a line with the needed space, in a file that the agent has created for the copy. The
// agent replaces it with granted when it has removed what it can. A file also works after a restart of the agent.

// granted lets the copy use Disk.HostReserve.
const granted = "granted\n"

// RequestEnv is the variable of a copy that names the file.
const RequestEnv = "RC_ROOM_FILE"

const (
	pollEvery = 20 * time.Millisecond
	// requestTimeout is how long a copy waits for an agent that does not respond. The removal of a
	// million files takes about that long.
	requestTimeout = 20 * time.Second
	// maxRequest is far above each disk, and far below an overflow.
	maxRequest = 1 << 56
)

// Await returns nil if need fits on the disk of dir, before the reserve. If the variable RequestEnv
// names a file on that disk, that is the reserve of the host, and Await requests room from the agent. The
// error is a *FullError or that of ctx. It takes two system calls if there is room. Calls must
// not be concurrent.
func Await(ctx context.Context, dir string, need Space) error {
	return await(ctx, os.Getenv(RequestEnv), dir, need, Stat)
}

func await(ctx context.Context, file, dir string, need Space, stat func(string) (Disk, error)) error {
	d, err := stat(dir)
	if err != nil || d.Keeping(d.HostReserve()).Check(need) == nil {
		return nil // a write reports why the disk cannot be used
	}
	if other, err := stat(file); file == "" || err != nil || other.Device != d.Device {
		return d.Check(need)
	}
	if isGranted(file) && d.Check(need) == nil {
		return nil
	}
	if write(file, need) != nil {
		return d.Check(need)
	}
	for begun := time.Now(); time.Since(begun) < requestTimeout; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollEvery):
		}
		if _, pending := read(file); !pending {
			break
		}
	}
	if now, err := stat(dir); err == nil {
		d = now
	}
	if !isGranted(file) {
		d = d.Keeping(d.HostReserve())
	}
	return d.Check(need)
}

func isGranted(file string) bool {
	data, err := os.ReadFile(file)
	return err == nil && strings.HasPrefix(string(data), granted)
}

// respond replaces a request in one step, so that the copy does not see an empty file before a grant.
func respond(file string) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(granted)
	return errors.Join(err, f.Close())
}

// Serve calls free for each request in a file, until ctx ends.
func Serve(ctx context.Context, file string, free func(need Space)) {
	for {
		if need, pending := read(file); pending {
			free(need)
			_ = respond(file) // else the copy continues after requestTimeout
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pollEvery):
		}
	}
}

func write(file string, need Space) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%d %d\n", need.Bytes, need.Files)
	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}
	return err
}

func read(file string) (need Space, pending bool) {
	f, err := os.Open(file)
	if err != nil {
		return Space{}, false
	}
	defer func() { _ = f.Close() }()
	return parse(f)
}

// parse reads a request, which a user may have written.
func parse(r io.Reader) (need Space, ok bool) {
	_, err := fmt.Fscanf(io.LimitReader(r, 64), "%d %d\n", &need.Bytes, &need.Files)
	return need, err == nil && need.Covers(Space{}) && Space{maxRequest, maxRequest}.Covers(need)
}
