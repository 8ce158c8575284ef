package localchanges

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"rcd/internal/disk/durable"
	"rcd/internal/files/manifest"
	"rcd/internal/files/worktree"
)

// Size and times cannot tell an edit from touch or chmod. This file keeps checksums that can.
//
// A checksum is stored under the file's stamp: its name, size, mtime and ctime. A stored pair
// therefore never becomes wrong, and the files need no lock. One file beside the manifest has the
// pairs of the last upload. Another one for each source has those that its last check needed, so
// that a touched file is read only once. A file is a sequence of pairs of digests.

const digestSize = 16

// digest is the start of a SHA-256.
type digest [digestSize]byte

func stampOf(name string, v manifest.Version, changed int64) digest {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %d %d %q", name, v.Size, v.Modified, changed, v.Target))
	return digest(sum[:])
}

// sums provides the checksums of a directory's files.
type sums struct {
	dir                       string
	uploadedFile, checkedFile string

	known  map[digest]digest // by stamp; nil until the first lookup
	used   []byte            // the pairs that the method of has returned
	hasNew bool              // one of them was not stored
	buffer []byte
}

func (d Data) openSums() *sums {
	return &sums{dir: d.Dir, uploadedFile: d.Manifest + ".sums", checkedFile: d.Manifest + "." + d.Source + ".sums"}
}

// SaveSums records the checksums of the files that the manifest lists. It reads only files whose
// checksums it does not have. A file that it misses, for example because ctx has ended, counts as
// edited as soon as its times change.
func (d Data) SaveSums(ctx context.Context) error {
	m, err := manifest.Open(d.Manifest)
	if err != nil {
		return err
	}
	defer m.Close()
	s := d.openSums()
	for {
		r, err := m.Next()
		if err != nil {
			return err
		}
		if r == nil {
			return durable.WriteFile(s.uploadedFile, s.used, 0o600)
		}
		if r.Local.Kind == manifest.File && !IsCache(string(r.Name)) {
			_, _ = s.of(ctx, worktree.Entry{Path: string(r.Name), Stamp: worktree.Stamp{Size: r.Local.Size, Modified: r.Local.Modified, Changed: r.Changed}})
		}
	}
}

// saveChecked stores the checksums that a check has needed. After an error, the next check reads
// those files again.
func (s *sums) saveChecked() {
	if s.hasNew {
		_ = durable.WriteFile(s.checkedFile, s.used, 0o600)
	}
}

func (s *sums) lookup(stamp digest) (sum digest, known bool) {
	if s.known == nil {
		s.known = map[digest]digest{}
		for _, file := range []string{s.uploadedFile, s.checkedFile} {
			data, _ := os.ReadFile(file) // without checksums, more files count as edited
			for pair := range slices.Chunk(data, 2*digestSize) {
				if len(pair) == 2*digestSize {
					s.known[digest(pair)] = digest(pair[digestSize:])
				}
			}
		}
	}
	sum, known = s.known[stamp]
	return sum, known
}

// of returns the checksum of a regular file in the version that e describes.
func (s *sums) of(ctx context.Context, e worktree.Entry) (sum digest, err error) {
	stamp := stampOf(e.Path, versionOf(e), e.Changed)
	sum, known := s.lookup(stamp)
	if !known {
		if sum, err = s.read(ctx, e); err != nil {
			return sum, err
		}
		s.known[stamp], s.hasNew = sum, true
	}
	s.used = append(append(s.used, stamp[:]...), sum[:]...)
	return sum, nil
}

var errRewritten = errors.New("the file has changed")

func (s *sums) read(ctx context.Context, e worktree.Entry) (digest, error) {
	if ctx.Err() != nil {
		return digest{}, context.Cause(ctx)
	}
	name := filepath.Join(s.dir, e.Path)
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return digest{}, err
	}
	defer func() { _ = dir.Close() }()
	f, err := os.Open(name)
	if err != nil {
		return digest{}, err
	}
	defer func() { _ = f.Close() }()
	if s.buffer == nil {
		s.buffer = make([]byte, 256<<10)
	}
	hash := sha256.New()
	for err == nil && ctx.Err() == nil {
		var n int
		n, err = f.Read(s.buffer)
		hash.Write(s.buffer[:n])
	}
	if !errors.Is(err, io.EOF) {
		return digest{}, cmp.Or(err, context.Cause(ctx))
	}
	after, err := examine(dir, e.Path)
	if after.Target != "" {
		follow(s.dir, &after)
	}
	if after.Size != e.Size || after.Modified != e.Modified || after.Changed != e.Changed {
		return digest{}, cmp.Or(err, errRewritten)
	}
	return digest(hash.Sum(nil)), nil
}
