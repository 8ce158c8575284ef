package checkpoint

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// weightsWords tell weights without a model extension, such as last.pth.tar, from other large files.
var weightsWords = []string{"checkpoint", "chkpt", "ckpt", "model", "nemo", "param", "pt", "pth", "snapshot", "weight"}

// Found lists the checkpoints among temporary files, by their full paths.
type Found struct {
	Models     []string
	Companions []string // the small files beside a model
}

// Find searches a temporary directory for checkpoints. Large scratch files are common there, so it
// is stricter than IsWeights. It follows no symlink, and skips what the caller may not read.
func Find(root string) (found Found, _ error) {
	var others []string
	hasModel := map[string]bool{}
	err := filepath.WalkDir(root, func(file string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.ENAMETOOLONG):
		case err != nil:
			return err
		case e.IsDir() && e.Name() == "site-packages": // its .pth files are no models
			return fs.SkipDir
		case !e.Type().IsRegular(), IsReport(e.Name()):
		case isModel(strings.TrimPrefix(file, root), e):
			found.Models, hasModel[filepath.Dir(file)] = append(found.Models, file), true
		case filepath.Dir(file) != root, slices.Contains([]string{".json", ".index"}, filepath.Ext(file)): // every program writes to the root
			others = append(others, file)
		}
		return nil
	})
	found.Companions = slices.DeleteFunc(others, func(file string) bool { return !hasModel[filepath.Dir(file)] })
	return found, err
}

func isModel(name string, e fs.DirEntry) bool {
	if HasModelExtension(name) || ShardSet(name) != "" {
		return true
	}
	if !hasWord(strings.ToLower(name), weightsWords) {
		return false
	}
	info, err := e.Info()
	return err == nil && IsWeights(name, info.Size())
}
