package volumedir

import "path/filepath"

// SideDir returns the directory in which rc keeps its own files about the managed volume at the
// absolute path dir. It is next to the volume, so jobs do not see it, hosts that share the volume
// share it too, and IsManaged rejects its name.
func SideDir(dir string) string {
	return filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir)+".rc")
}
