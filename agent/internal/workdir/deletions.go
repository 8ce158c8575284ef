package workdir

import (
	"bufio"
	"bytes"
	"errors"
	"io/fs"
	"os"

	"rcd/internal/bundle"
)

// deletedSuffix names the file with the paths that a job has deleted. Each ends with a zero.
const deletedSuffix = ".deleted"

// RecordDeletions records which baseline entries a --mirror job deleted. Call it when the job ends,
// before stripping or a power failure can remove other entries.
func (d *Dirs) RecordDeletions(dir string) error {
	o := readOrigin(dir)
	if !o.Stripped.IsZero() {
		return nil
	}
	_ = os.Remove(originFile(dir) + deletedSuffix) // of an earlier attempt
	if o.Boot != "" && o.Boot != d.BootID {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	f, err := os.Open(originFile(dir) + baselineSuffix)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	var deleted []byte
	for r := (&baselineReader{in: bufio.NewReaderSize(f, 64<<10)}); r.advance(); {
		if _, err := root.Lstat(string(r.path)); errors.Is(err, fs.ErrNotExist) && !bundle.Within(string(r.path), gitDir) {
			deleted = append(append(deleted, r.path...), 0)
		}
	}
	if deleted == nil {
		return nil
	}
	return os.WriteFile(originFile(dir)+deletedSuffix, deleted, 0o600)
}

// deletionsOf returns the complete paths that RecordDeletions has written.
func deletionsOf(dir string) [][]byte {
	data, _ := os.ReadFile(originFile(dir) + deletedSuffix) // most jobs have none
	paths := bytes.Split(data, []byte{0})
	return paths[:len(paths)-1]
}
