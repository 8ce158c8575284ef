package filecopy

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// isPrivate does not check the owner: the permissions come from the directory.
func isPrivate(info fs.FileInfo) bool { return info.Mode().IsRegular() }

func (p *part) flush() error { return nil }

func cacheSpace(string) (size, spare int64) { return math.MaxInt64, math.MaxInt64 }

// permissions makes everything executable, because Windows does not know which files are.
func permissions(fs.FileInfo) uint32 { return 0o755 }

// addedMode prevents read-only files, which Windows does not replace.
const addedMode = 0o200

const timeUnit = 100

func possible(path string) bool { return filepath.IsLocal(filepath.FromSlash(path)) }

func noLinks(err error) bool { return errors.Is(err, windows.ERROR_PRIVILEGE_NOT_HELD) }

// awaitRoom does nothing: no host runs Windows.
func awaitRoom(context.Context, string, int64, int64, *cache) error { return nil }

func inodeOf(fs.FileInfo) (inode uint64, disk string) { return 0, "" }
