package filecopy

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestAFullDiskOrQuotaNamesTheDestinationAndANextStep(t *testing.T) {
	const part = ".model.pt" + partSuffix
	for _, c := range []struct {
		err    error
		onHost bool
		want   string
	}{
		{&fs.PathError{Op: "write", Path: part, Err: syscall.EDQUOT}, true, "ask an operator to raise the quota"},
		{&os.LinkError{Op: "rename", Old: part, Err: syscall.ENOSPC}, true, "free disk space on the host"},
		{&fs.PathError{Op: "write", Path: part, Err: syscall.EDQUOT}, false, "on this machine"},
	} {
		err := explainNoSpace(c.err, "model.pt", c.onHost)
		text := err.Error()
		if !strings.HasPrefix(text, `cannot write to "model.pt": `) || !strings.Contains(text, c.want) || strings.Contains(text, partSuffix) {
			t.Errorf("%v: got %q, want the destination and %q", c.err, text, c.want)
		}
		if !errors.Is(err, errors.Unwrap(c.err)) {
			t.Errorf("%v has lost its cause", err)
		}
	}
	if err := explainNoSpace(fs.ErrPermission, "model.pt", true); err != fs.ErrPermission {
		t.Errorf("another error has become %v", err)
	}
}
