package volumedir

import "path/filepath"

// SideDir returns the directory in which rc keeps metadata, such as the manifest, for the managed
// volume at the absolute path dir. The directory is next to the volume, so jobs do not see it, but
// hosts that share the volume share it too. IsManaged rejects its name, so it cannot be mistaken
// for a volume.
func SideDir(dir string) string {
	return filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir)+".rc")
}
