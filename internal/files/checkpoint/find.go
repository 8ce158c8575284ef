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
var weightsWords = []string{"checkpoint", "chkpt", "ckpt", "model", "nemo", "onnx", "param", "pt", "pth", "snapshot", "weight"}

// Found lists the checkpoints among temporary files, by their full paths.
type Found struct {
	Models     []string
	Companions []string // see isCompanion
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
		case e.IsDir() && e.Name() == "site-packages": // its .pth files are not models
			return fs.SkipDir
		case !e.Type().IsRegular(), IsReport(e.Name()):
		case isModel(strings.TrimPrefix(file, root), e):
			found.Models, hasModel[filepath.Dir(file)] = append(found.Models, file), true
		case isCompanion(e, filepath.Dir(file) == root):
			others = append(others, file)
		}
		return nil
	})
	found.Companions = slices.DeleteFunc(others, func(file string) bool { return !hasModel[filepath.Dir(file)] })
	return found, err
}

func isModel(name string, e fs.DirEntry) bool {
	// The first test saves a system call for most files.
	return IsModel(name, SmallFile+1) && (IsModel(name, 0) || !isSmall(e))
}

// isCompanion reports whether a model in the same directory may need a file. Every program writes to
// the root, so only the name counts there.
func isCompanion(e fs.DirEntry, inRoot bool) bool {
	name := strings.ToLower(e.Name())
	neededWords := slices.Concat(modelWords, weightsWords, []string{"added", "index", "merges", "metadata", "special"})
	secretWords := []string{"credential", "env", "key", "netrc", "password", "pem", "rsa", "secret", "token"}
	return hasWord(name, neededWords) || (!inRoot && !hasWord(name, secretWords) && isSmall(e))
}

func isSmall(e fs.DirEntry) bool {
	info, err := e.Info()
	return err != nil || info.Size() <= SmallFile
}
