package venv

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// This file finds the modules that were changed after their installation.

// Edit is a .py file that differs from the one that its package installed.
type Edit struct {
	File string // absolute
	Path string // with slashes, and relative to site-packages
	Sum  string // of the current contents: SHA-256 in hexadecimal

	entry string // the path and hash that a RECORD would list for the current contents
}

// Edits returns the edited files by package name. It reads only files that are newer than their
// package's RECORD, which installers write last. A file that another package has overwritten is no edit.
func (env Environment) Edits() map[string][]Edit {
	changed := make([][]Edit, len(env.Packages))
	var next atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(changed); i = int(next.Add(1)) - 1 {
				changed[i] = env.Packages[i].changedFiles()
			}
		})
	}
	workers.Wait()
	records := sync.OnceValue(func() (all []string) {
		for _, p := range env.Packages {
			all = append(all, "\n"+p.readRecord())
		}
		return all
	})
	edits := map[string][]Edit{}
	for i, p := range env.Packages {
		for _, edit := range changed[i] {
			if !slices.ContainsFunc(records(), func(record string) bool { return strings.Contains(record, "\n"+edit.entry) }) {
				edits[p.Name] = append(edits[p.Name], edit)
			}
		}
	}
	return edits
}

func (p *Package) readRecord() string {
	text, _ := readSmall(filepath.Join(p.record, "RECORD")) // an egg-info has none
	return text
}

// changedFiles returns the modules that differ from the package's own RECORD.
func (p *Package) changedFiles() (changed []Edit) {
	installed, err := os.Stat(filepath.Join(p.record, "RECORD"))
	if err != nil || p.Origin == Editable {
		return nil
	}
	site := filepath.Dir(p.record) + string(filepath.Separator)
	for line := range strings.Lines(p.readRecord()) {
		field, rest, hasHash := strings.Cut(line, ",sha256=")
		name := strings.Trim(field, `"`)
		if !hasHash || !strings.HasSuffix(name, ".py") || !fs.ValidPath(name) {
			continue
		}
		file := site + filepath.FromSlash(name)
		if info, err := os.Stat(file); err != nil || !info.ModTime().After(installed.ModTime()) {
			continue
		}
		sum, err := hashFile(file)
		encoded, inHex := base64.RawURLEncoding.EncodeToString(sum[:]), hex.EncodeToString(sum[:])
		// Some build tools write hexadecimal hashes. Conda patches files without updating RECORD.
		if err != nil || strings.HasPrefix(rest, encoded) || strings.HasPrefix(rest, inHex) || p.owner.HasFile(sum) {
			continue
		}
		changed = append(changed, Edit{File: file, Path: name, Sum: inHex, entry: field + ",sha256=" + encoded})
	}
	return changed
}

func hashFile(name string) (sum [sha256.Size]byte, err error) {
	f, err := openRegular(name)
	if err != nil {
		return sum, err
	}
	defer func() { _ = f.Close() }() // it was only read
	hash := sha256.New()
	_, err = io.Copy(hash, f)
	return [sha256.Size]byte(hash.Sum(nil)), err
}
