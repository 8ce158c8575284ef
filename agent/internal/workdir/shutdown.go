package workdir

// ShutDown records that an orderly shutdown has ended the attempt of a job, before or after the boot. Unlike
// after a power cut, its files are complete, so the next attempt can use the directory.
func (d *Dirs) ShutDown(job uint64) {
	for _, root := range d.Roots() {
		_ = syncDisk(root) // it may not exist, and the shutdown syncs all disks again
	}
	d.updateOrigin(job, func(o *origin) { o.Boot = "" })
}
