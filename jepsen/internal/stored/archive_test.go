package stored

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func archivePath(commit string) string { return filepath.Join("testdata", commit[:8]+".tar.gz") }

// file is a regular file or a directory in an archive.
type file struct {
	name string
	mode fs.FileMode
	data []byte
}

// readFiles returns the files below some paths in dir, without sockets and pipes.
func readFiles(t *testing.T, dir string, paths ...string) (files []file) {
	t.Helper()
	for _, path := range paths {
		must(t, fs.WalkDir(os.DirFS(dir), path, func(name string, entry fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := entry.Info()
			switch {
			case err != nil:
			case info.IsDir():
				files = append(files, file{name: name, mode: info.Mode()})
			case info.Mode().IsRegular():
				var data []byte
				data, err = os.ReadFile(filepath.Join(dir, name))
				files = append(files, file{name, info.Mode(), data})
			}
			return err
		}))
	}
	return files
}

// pack returns an archive without owners and times.
func pack(t *testing.T, files []file) []byte {
	t.Helper()
	var out bytes.Buffer
	compressed, err := gzip.NewWriterLevel(&out, gzip.BestCompression)
	must(t, err)
	archive := tar.NewWriter(compressed)
	for _, f := range files {
		header := &tar.Header{Typeflag: tar.TypeReg, Name: f.name, Mode: int64(f.mode.Perm()), Size: int64(len(f.data))}
		if f.mode.IsDir() {
			header.Typeflag = tar.TypeDir
		}
		must(t, archive.WriteHeader(header))
		_, err := archive.Write(f.data)
		must(t, err)
	}
	must(t, errors.Join(archive.Close(), compressed.Close()))
	return out.Bytes()
}

// unpack writes the files of a commit to dir. moved replaces the addresses in the text files of the programs,
// as an operator would after moving the controllers. All other files stay as they were written.
func unpack(t *testing.T, commit, dir string, moved *strings.Replacer) {
	t.Helper()
	data, err := os.ReadFile(archivePath(commit))
	if errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the commit %.8s has no stored data; run this, and commit %s:\ngo test ./jepsen/internal/stored -stored.write %[1]s",
			commit, archivePath(commit))
	}
	must(t, err)
	compressed, err := gzip.NewReader(bytes.NewReader(data))
	must(t, err)
	archive := tar.NewReader(compressed)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		must(t, err)
		path, mode := filepath.Join(dir, header.Name), header.FileInfo().Mode()
		if mode.IsDir() {
			must(t, os.MkdirAll(path, mode.Perm()|0o200)) // those of an environment are read-only
			continue
		}
		data, err := io.ReadAll(archive)
		must(t, err)
		if ext := filepath.Ext(path); (ext == ".json" || ext == ".yaml") && header.Name != shownFile {
			data = []byte(moved.Replace(string(data)))
		}
		must(t, os.WriteFile(path, data, mode))
	}
}
