package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "pack:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 2 && args[0] == "wheel-name" {
		_, err := fmt.Println(wheelBase(args[1]))
		return err
	}
	man := len(args) == 5 && args[0] == "man"
	wheel := len(args) == 6 && args[0] == "wheel"
	if len(args) != 3 && !man && !wheel {
		return errors.New("invalid usage; see: go doc ./scripts/pack")
	}
	seconds, err := strconv.ParseInt(args[len(args)-1], 10, 64)
	if err != nil {
		return err
	}
	at := time.Unix(seconds, 0).UTC()
	if man {
		return writeManual(args[1], args[2], args[3], at)
	}
	if wheel {
		return writeWheel(args[1], args[2], args[3], args[4], at)
	}
	out, err := os.Create(args[1])
	if err != nil {
		return err
	}
	defer out.Close()
	if strings.HasSuffix(args[1], ".zip") {
		err = packZip(out, args[0], at)
	} else {
		err = packTar(out, args[0], at)
	}
	return errors.Join(err, out.Close())
}

// each calls add for a directory and everything below it, sorted by name. The contents of a directory are nil.
func each(dir string, add func(name string, mode fs.FileMode, contents []byte) error) error {
	return filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		below, err := filepath.Rel(dir, file)
		if err != nil {
			return err
		}
		name := path.Join(filepath.Base(dir), filepath.ToSlash(below))
		if d.IsDir() {
			return add(name+"/", 0o755, nil)
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		mode := fs.FileMode(0o644)
		if info.Mode()&0o100 != 0 {
			mode = 0o755
		}
		contents, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if path.Ext(name) == ".md" {
			contents = []byte(adaptPage(os.DirFS(dir), filepath.ToSlash(below), string(contents)))
		}
		return add(name, mode, contents)
	})
}

func packTar(out io.Writer, dir string, at time.Time) error {
	compressed := gzip.NewWriter(out)
	w := tar.NewWriter(compressed)
	err := each(dir, func(name string, mode fs.FileMode, contents []byte) error {
		h := tar.Header{Name: name, Mode: int64(mode), Size: int64(len(contents)), ModTime: at, Typeflag: tar.TypeReg}
		if strings.HasSuffix(name, "/") {
			h.Typeflag = tar.TypeDir
		}
		if err := w.WriteHeader(&h); err != nil {
			return err
		}
		_, err := w.Write(contents)
		return err
	})
	return errors.Join(err, w.Close(), compressed.Close())
}

func packZip(out io.Writer, dir string, at time.Time) error {
	w := zip.NewWriter(out)
	err := each(dir, func(name string, mode fs.FileMode, contents []byte) error {
		return addToZip(w, name, mode, contents, at)
	})
	return errors.Join(err, w.Close())
}

func addToZip(w *zip.Writer, name string, mode fs.FileMode, contents []byte, at time.Time) error {
	h := zip.FileHeader{Name: name, Modified: at, Method: zip.Deflate}
	h.SetMode(mode)
	if strings.HasSuffix(name, "/") {
		h.SetMode(mode | fs.ModeDir)
		h.Method = zip.Store
	}
	f, err := w.CreateHeader(&h)
	if err != nil {
		return err
	}
	_, err = f.Write(contents)
	return err
}
