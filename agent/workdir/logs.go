package workdir

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"iter"
	"path"
	"slices"
	"strings"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/pack"
)

// Log files may grow during rc save, because programs cannot pause their loggers and a prefix of a
// log is still valid. A half-written checkpoint also only grows, so logs are recognized by their
// contents. Each log is checksummed before the listing, and again after the upload if it changed,
// to distinguish an append from an overwrite.

const (
	// maxLogs limits how many files may grow during a save. The most recently changed files
	// qualify.
	maxLogs = 1000
	// logBlock is how much of a log is read at once.
	logBlock = 64 << 10
)

// logs records the state of a directory's log files, by path.
type logs map[string]logState

type logState struct {
	stamp
	sum uint32 // CRC-32 of the contents
}

// findLogs identifies and checksums the logs among files. It reads nothing if the files total more
// than maxBytes. A maxBytes of 0 means no limit.
func findLogs(ctx context.Context, dir string, files iter.Seq2[file, error], maxBytes int64) (logs, error) {
	var recent []file
	var total int64
	for f, err := range files {
		total += f.Size
		tooLarge := maxBytes > 0 && total > maxBytes
		if err != nil || tooLarge {
			return logs{}, err
		}
		if f.Type == bundle.File {
			recent = append(recent, f)
		}
		if len(recent) == 2*maxLogs {
			recent = changedLast(recent)
		}
	}
	found, buf := logs{}, make([]byte, logBlock)
	for _, f := range changedLast(recent) {
		if sum, ok := readLog(ctx, dir, f.Entry, f.Size, buf); ok {
			found[string(f.Path)] = logState{f.stamp, sum}
		}
	}
	return found, ctx.Err()
}

func changedLast(files []file) []file {
	slices.SortFunc(files, func(a, b file) int { return cmp.Compare(b.stamp.changed, a.stamp.changed) })
	return files[:min(len(files), maxLogs)]
}

// readLog returns the checksum of a file's prefix of length first. ok is false if the file is
// shorter than that, is unreadable, or is not a log.
func readLog(ctx context.Context, dir string, e bundle.Entry, first int64, buf []byte) (sum uint32, ok bool) {
	read, err := readerOf(dir)
	if err != nil {
		return 0, false
	}
	for offset := int64(0); offset < e.Size; offset += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), e.Size-offset)]
		if ctx.Err() != nil || read([]bundle.Entry{e}, offset, buf) != nil || !isLog(string(e.Path), offset, buf) {
			return 0, false
		}
		sum = crc32.Update(sum, crc32.IEEETable, buf[:min(int64(len(buf)), max(first-offset, 0))])
	}
	return sum, first <= e.Size
}

// isLog reports whether a block of a file can belong to a log.
func isLog(name string, offset int64, block []byte) bool {
	if strings.Contains(path.Base(name), ".tfevents.") { // TensorBoard ignores a truncated last record
		return true
	}
	if offset == 0 && path.Ext(name) == ".json" { // accept only JSON Lines; a truncated document is useless
		if line, _, whole := bytes.Cut(block, []byte("\n")); !whole || !bytes.HasSuffix(line, []byte("}")) {
			return false
		}
	}
	return !slices.ContainsFunc(block, func(c byte) bool {
		usedInText := (c >= '\a' && c <= '\r') || c == '\x1b' // whitespace and terminal codes
		return c < ' ' && !usedInText
	})
}

// hideGrowth resets the size and times in each log's stamp unless the log shrank, so that appending
// does not count as a change.
func (l logs) hideGrowth(files iter.Seq2[file, error]) iter.Seq2[file, error] {
	return mapFiles(files, func(f *file) error {
		if old, ok := l[string(f.Path)]; ok && f.Size >= old.size {
			old.mode, old.inode = f.stamp.mode, f.stamp.inode
			f.stamp = old.stamp
		}
		return nil
	})
}

// verify passes files through, but fails with pack.ErrChanged if a log changed other than by
// appending.
func (l logs) verify(ctx context.Context, dir string, files iter.Seq2[file, error]) iter.Seq2[file, error] {
	return mapFiles(files, func(f *file) error {
		old, ok := l[string(f.Path)]
		if !ok || f.stamp == old.stamp {
			return nil
		}
		if sum, ok := readLog(ctx, dir, f.Entry, old.size, make([]byte, logBlock)); !ok || sum != old.sum {
			return fmt.Errorf("%q %w", f.Path, pack.ErrChanged)
		}
		return nil
	})
}
