package client

import (
	"errors"
	"io"
	"testing"

	"rcd/filecopy"
)

func TestACopyIsRetriedOnlyIfNothingCanArriveTwice(t *testing.T) {
	dir := t.TempDir()
	part, all := filecopy.Result{Bytes: 100, Sent: 1}, filecopy.Result{Bytes: 100, Sent: 100}
	printing := CopyOptions{Options: filecopy.Options{Out: io.Discard}}
	for name, c := range map[string]struct {
		o         CopyOptions
		result    filecopy.Result
		err, want error
		tries     int
	}{
		"download":              {CopyOptions{}, part, ErrInputLost, ErrInputLost, maxCopyTries},
		"another error":         {CopyOptions{}, part, ErrCopyTarget, ErrCopyTarget, 1},
		"complete download":     {CopyOptions{}, filecopy.Result{Path: "out"}, ErrInputLost, nil, 1},
		"nothing printed":       {printing, filecopy.Result{}, ErrInputLost, ErrInputLost, maxCopyTries},
		"partly printed":        {printing, part, ErrInputLost, ErrInputLost, 1},
		"partly sent directory": {CopyOptions{Push: true, From: dir, To: "new"}, part, ErrInputLost, ErrInputLost, maxCopyTries},
		"fully sent directory":  {CopyOptions{Push: true, From: dir, To: "new"}, all, ErrInputLost, ErrInputLost, 1},
		"sent into a directory": {CopyOptions{Push: true, From: dir, To: "new/"}, all, ErrInputLost, ErrInputLost, maxCopyTries},
	} {
		tries := 0
		_, _, err := ResumeCopy(t.Context(), c.o, func() (string, filecopy.Result, error) {
			tries++
			return "j-1", c.result, &CopyError{Err: c.err}
		})
		if tries != c.tries || !errors.Is(err, c.want) {
			t.Errorf("%s: got %v after %d tries, want %v after %d", name, err, tries, c.want, c.tries)
		}
	}
}
