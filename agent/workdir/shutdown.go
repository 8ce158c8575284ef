package workdir

import "rcd/internal/disk/durable"

// ShutDown records that an orderly host shutdown ended a job's attempt. It may be called before or
// after the reboot. The files are intact, so the next attempt can reuse the directory.
func (d *Dirs) ShutDown(job uint64) {
	for _, root := range d.Roots() {
		_ = durable.SyncFileSystem(root) // the root may not exist, and the shutdown syncs all disks anyway
	}
	d.updateOrigin(job, func(o *origin) { o.Boot = "" })
}
