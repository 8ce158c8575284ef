package workdir

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/wire"
)

// receipt returns the receipt for a download of some files of job 1.
func (h *host) receipt(serial uint64, names ...string) wire.Receipt {
	h.t.Helper()
	order := h.download(1, names...)
	return wire.Receipt{Directory: 1, Owner: order.Owner, Digest: order.Digest, Serial: serial}
}

func (h *host) wantFetched(when string, want bool) {
	h.t.Helper()
	h.forget(h.dir(1))
	got := true
	for _, u := range h.Unfetched(h.t.Context()) {
		got = got && u.OnlyRest
	}
	if got != want {
		h.t.Errorf("%s: fetched is %t, want %t", when, got, want)
	}
}

// newHostWithResults returns a host on which job 1 has run with --results out.
func newHostWithResults(t *testing.T) *host {
	h := newHost(t, 100)
	h.start(1, 1, "out")
	for _, name := range []string{"out/model", "out/loss", "rest"} {
		h.write(1, name, 1)
	}
	return h
}

func TestAReceiptMustCoverAllCurrentResults(t *testing.T) {
	results := []string{"out/model", "out/loss"}
	for name, c := range map[string]struct {
		downloaded []string
		change     func(*host, *wire.Receipt)
		want       bool
	}{
		"everything":     {downloaded: append(results, "rest"), want: true},
		"only --results": {downloaded: results, want: true},
		"one result":     {downloaded: []string{"out/model", "rest"}},
		"nothing":        {},
		"rewritten":      {downloaded: results, change: func(h *host, _ *wire.Receipt) { h.write(1, "out/model", 2) }},
		"added":          {downloaded: results, change: func(h *host, _ *wire.Receipt) { h.write(1, "out/new", 1) }},
		"another owner":  {downloaded: results, change: func(_ *host, r *wire.Receipt) { r.Owner = "bob" }},
	} {
		h := newHostWithResults(t)
		receipt := h.receipt(1, c.downloaded...)
		if c.change != nil {
			c.change(h, &receipt)
		}
		h.must(h.applyReceipt(t.Context(), receipt))
		h.wantFetched(name, c.want)
	}
}

func TestASmallerDownloadDoesNotUndoACompleteOne(t *testing.T) {
	h := newHostWithResults(t)
	h.must(h.applyReceipt(t.Context(), h.receipt(1, "out/model", "out/loss", "rest")))
	h.must(h.applyReceipt(t.Context(), h.receipt(2, "out/model", "out/loss")))
	if left := h.Unfetched(t.Context()); len(left) > 0 {
		t.Errorf("%+v is unfetched", left)
	}
}

func TestARepeatedReceiptDoesNotCoverLaterChanges(t *testing.T) {
	h := newHostWithResults(t)
	receipt := h.receipt(7, "out/model", "out/loss")
	h.must(h.applyReceipt(t.Context(), receipt))

	model, other := filepath.Join(h.dir(1), "out/model"), filepath.Join(h.dir(1), "rest")
	info, err := os.Stat(model)
	h.must(err)
	h.must(os.Chtimes(other, info.ModTime(), info.ModTime()))
	h.must(os.Rename(other, model)) // other contents with the same size and time
	h.restart("boot 2")
	h.must(h.applyReceipt(t.Context(), receipt))
	h.wantFetched("after the same receipt", false)
	h.must(h.applyReceipt(t.Context(), h.receipt(8, "out/model", "out/loss")))
	h.wantFetched("after another download", true)
}

func TestAReceiptIsRetriedUntilItsMarkIsWritten(t *testing.T) {
	h := newHostWithResults(t)
	receipts := NewReceipts(h.Dirs)
	receipts.Add(h.receipt(1, "out/model", "out/loss"))

	// Like a file on a full copy-on-write file system, a sealed file rejects even an overwrite.
	file := originFile(h.dir(1))
	data, err := os.ReadFile(file)
	h.must(err)
	sealed, err := unix.MemfdCreate("origin", unix.MFD_ALLOW_SEALING|unix.MFD_CLOEXEC)
	h.must(err)
	defer func() { _ = unix.Close(sealed) }()
	_, err = unix.Write(sealed, data)
	h.must(err)
	_, err = unix.FcntlInt(uintptr(sealed), unix.F_ADD_SEALS, unix.F_SEAL_WRITE)
	h.must(err)
	h.must(os.Rename(file, file+".real"))
	h.must(os.Symlink(fmt.Sprint("/proc/self/fd/", sealed), file))
	done := receipts.applyPending(t.Context())
	h.must(os.Rename(file+".real", file))
	if done {
		t.Error("the receipt is done, although nothing could be written")
	}
	h.wantFetched("while the disk is full", false)
	if !receipts.applyPending(t.Context()) || len(receipts.pending) > 0 {
		t.Error("the receipt is still pending")
	}
	h.wantFetched("after the retry", true)
}
