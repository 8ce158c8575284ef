package cp

import (
	"context"
	"os"
	"path"
	"path/filepath"

	"rcd/client"
	"rcd/filecopy"
	"rcd/internal/jobenv/packagelist"
)

// WithoutPackageList wraps run so that downloading a job's whole directory does not leave rc's list
// of local packages in the destination, which is often a checkout. The list can still be copied by
// name.
func WithoutPackageList(run CopyFunc) CopyFunc {
	return func(ctx context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
		id, result, err := run(ctx, o)
		wholeDirectory := path.Clean(o.From) == "." || IsSyncPath(o.From)
		downloaded := err == nil && !o.Push && o.Out == nil
		if !downloaded || o.JobID == "" || !wholeDirectory {
			return id, result, err
		}
		file := filepath.Join(result.Path, packagelist.FileName)
		if info, err := os.Lstat(file); err == nil && info.Mode().IsRegular() && os.Remove(file) == nil {
			result.Files = max(result.Files-1, 0)
		}
		return id, result, nil
	}
}
