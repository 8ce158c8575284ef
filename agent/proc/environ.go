package proc

import (
	"bytes"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/model"
)

// Environment variables that identify the job of a process. Any user can set the first one. The
// second one contains the mark of the job, a random text (crypto/rand.Text) that only processes of
// the job know.
const (
	JobIDName   = "RC_JOB_ID"
	JobMarkName = model.JobMarkEnv
)

// markLength is the length of a mark and of its ID.
const markLength = 26

// MarkID returns the ID of a job's mark. The ID may be public, because the mark cannot be derived
// from it. It ends the name of the job's cgroup, which every user of the host can read.
func MarkID(mark string) string {
	sum := sha256.Sum256([]byte(mark))
	return base32.StdEncoding.EncodeToString(sum[:])[:markLength]
}

// isMark reports whether a text can be a mark or the ID of one.
func isMark(text string) bool {
	return len(text) == markLength && strings.Trim(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}

// environ returns the environment with which the process was started, with one NUL after each
// entry. It is empty if the process is exiting. It returns ErrGone if the process has ended, and
// ErrNoResponse if it waits for a network share. After any other error, too, nothing is known about the
// process.
func environ(pid int) ([]byte, error) {
	dir := "/proc/" + strconv.Itoa(pid)
	env, err := readEnviron(dir + "/environ")
	if len(env) > 0 || err != nil && !errors.Is(err, ErrGone) && !errors.Is(err, os.ErrPermission) {
		return env, err
	}
	// A process whose first thread has ended may still run, but its environment is only visible in
	// its other threads. The files of the first one then belong to root.
	threads, _ := os.ReadDir(dir + "/task") // none if it has ended
	for _, thread := range threads {
		if thread.Name() == strconv.Itoa(pid) {
			continue
		}
		other, err := readEnviron(dir + "/task/" + thread.Name() + "/environ")
		if len(other) > 0 || err != nil && !errors.Is(err, ErrGone) {
			return other, err
		}
	}
	return env, err
}

// memoryLimit limits the size of an environment or command line that is read, in bytes. The kernel
// starts no process with more than 6 MiB of both, but a running process can make gigabytes of its
// memory appear there.
const memoryLimit = 8 << 20

// memoryTimeout limits the time for reading the memory of a process.
var memoryTimeout = 2 * time.Second // changed by a test

// memoryReads contains the start of each read that has not returned, by path.
var memoryReads sync.Map

// readMemory reads a file of /proc that shows the memory of a process. Its error wraps ErrNoResponse
// while that memory waits for a network share, which can take forever.
func readMemory(path string) ([]byte, error) {
	since, reading := memoryReads.LoadOrStore(path, time.Now())
	if reading && time.Since(since.(time.Time)) > memoryTimeout {
		return nil, fmt.Errorf("%s %w", path, ErrNoResponse)
	}
	var content []byte
	err := Respond(path, memoryTimeout, nil, func() error {
		if !reading {
			defer memoryReads.Delete(path)
		}
		file, err := Inspect(path, os.Open)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }()
		content, err = io.ReadAll(io.LimitReader(file, memoryLimit))
		return err
	})
	if err != nil {
		return nil, err
	}
	return content, nil
}

func readEnviron(path string) ([]byte, error) {
	raw, err := readMemory(path)
	switch {
	case err == nil:
		return raw, nil
	case errors.Is(err, os.ErrNotExist), errors.Is(err, unix.ESRCH):
		return nil, ErrGone
	}
	return nil, fmt.Errorf("read environment: %w", err)
}

// Values returns the values of a variable in the environments with which the processes of a tree were
// started. It omits processes that lack the variable or cannot be read.
func Values(t Target, name string) (values []string) {
	found, _ := Find(t)
	for _, p := range found {
		env, _ := environ(p.PID)
		if value := valueOf(env, name); hasEntry(env, name+"="+value) {
			values = append(values, value)
		}
	}
	return values
}

// hasEntry reports whether the environment contains exactly this NAME=VALUE.
func hasEntry(env []byte, entry string) bool {
	for one := range bytes.SplitSeq(env, []byte{0}) {
		if string(one) == entry {
			return true
		}
	}
	return false
}

// valueOf returns the value of a name in an environment, or "".
func valueOf(env []byte, name string) string {
	for entry := range bytes.SplitSeq(env, []byte{0}) {
		if value, ok := bytes.CutPrefix(entry, []byte(name+"=")); ok {
			return string(value)
		}
	}
	return ""
}
