package filecopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Errors of PullFile.
var (
	// ErrNotFile means that the source is a directory.
	ErrNotFile = errors.New("the source is not a file")
	// ErrChanged means that the file was modified or replaced during the transfer. Appending to a
	// file, such as a log, does not cause this error.
	ErrChanged = errors.New("the file changed while it was being read")
)

// PullFile streams one remote file to the writer returned by open, which is called with the file
// size. The last block is withheld until the checksum is verified, so a reader that knows the size
// can detect any failure. PullFile ignores all options except o.Silence, and closes conn.
//
// In addition to Pull's errors, it can return ErrNotFile, ErrChanged, or an error from open or the
// writer.
func PullFile(ctx context.Context, conn io.ReadWriteCloser, from string, o Options, open func(size int64) (io.Writer, error)) error {
	l := newLink(conn)
	_, stop := l.guard(ctx, o.Silence)
	err := requestFile(l, from)
	if err == nil {
		err = receiveOneFile(l, open)
	}
	if err == nil {
		err = l.sendValue(kindDone, done{})
	}
	l.close(err)
	return stop(err)
}

// pullOut implements Pull when Options.Out is set.
func pullOut(ctx context.Context, conn io.ReadWriteCloser, from string, o Options) (Result, error) {
	offer, err := Request(ctx, conn, from, o)
	if err != nil {
		return Result{}, err
	}
	l := offer.link
	_, stop := l.guard(ctx, o.Silence)
	result, err := writeFiles(offer, o.Out)
	if err == nil {
		err = l.sendValue(kindDone, done{})
	}
	l.close(err)
	return result, stop(err)
}

// writeFiles requests the files of an offer one by one, and writes them to out.
func writeFiles(offer *Offer, out io.Writer) (Result, error) {
	result, first := Result{Unread: offer.listed.Unread}, 0
	if offer.list[0].Several {
		first = 1
	}
	if slices.ContainsFunc(offer.list[first:], func(e entry) bool { return e.Type != typeFile }) {
		return result, ErrNotFile
	}
	for i := first; i < len(offer.list); i++ {
		if err := offer.link.sendValue(kindWant, want{Index: i}); err != nil {
			return result, err
		}
		err := receiveOneFile(offer.link, func(size int64) (io.Writer, error) {
			result.Bytes += size
			return out, nil
		})
		if err != nil {
			return result, err
		}
		result.Files, result.Sent = result.Files+1, result.Bytes
	}
	return result, nil
}

func ignoreNote(string) {}

func requestFile(l *link, from string) error {
	l.acceptPacked()
	if err := l.sendValue(kindRequest, pullRequest(from, Options{})); err != nil {
		return err
	}
	var list []entry
	if err := l.expect(kindEntries, &list, ignoreNote); err != nil {
		return err
	}
	if len(list) != 1 || list[0].Type != typeFile {
		return ErrNotFile
	}
	if err := l.expect(kindListed, &listed{}, ignoreNote); err != nil {
		return err
	}
	return l.sendValue(kindWant, want{})
}

func receiveOneFile(l *link, open func(size int64) (io.Writer, error)) error {
	var (
		out  io.Writer // nil until the file begins
		left int64
		held []byte // the last block, withheld until the checksum is verified
		sum  = newChecksum(false)
	)
	for {
		k, body, err := l.receive(ignoreNote)
		if err != nil {
			return err
		}
		switch {
		case k == kindBegin && out == nil:
			var b begin
			if err := decode(body, &b); err != nil {
				return err
			}
			left = b.Size
			out, err = open(b.Size)
		case k == kindData && out != nil && int64(len(body)) <= left:
			sum.Write(body)
			if left -= int64(len(body)); left == 0 {
				held = append(held, body...)
			} else {
				_, err = out.Write(body)
			}
		case k == kindEnd:
			if err := checkEnd(body, out != nil && left == 0, sum.Sum(nil)); err != nil {
				return err
			}
			_, err = out.Write(held)
			return err
		default:
			err = fmt.Errorf("%w: type %d in a file", errMessage, k)
		}
		if err != nil {
			return err
		}
	}
}

// checkEnd verifies the received data against the sender's kindEnd message.
func checkEnd(body []byte, complete bool, sum []byte) error {
	var e end
	switch err := decode(body, &e); {
	case err != nil:
		return err
	case e.Problem == problemChanged, e.Problem == problemVanished:
		return ErrChanged
	case e.Problem != problemNone:
		return errors.New("the host cannot read the file")
	case !complete || !bytes.Equal(e.Sum, sum):
		return fmt.Errorf("%w: the file differs from its checksum", errMessage)
	}
	return nil
}
