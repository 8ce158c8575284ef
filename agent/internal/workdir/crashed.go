package workdir

import "context"

// Each start of a service has its own directory, so a service that keeps crashing would leave log
// and PID files without end. Cleanup treats the files of such a start as replaceable.

// Crashed records that a service's job has failed before anybody could use it. The mark covers only
// the files as they are now, so a later change makes them results again. It lists the directory.
func (d *Dirs) Crashed(ctx context.Context, dir string, lease uint64) {
	listed := readOrigin(dir)
	version, err := d.versionOf(ctx, dir, listed.allWork())
	if err != nil {
		return // the files stay
	}
	d.updateOrigin(numberOf(dir), func(o *origin) {
		if o.Serves && o.Run.Lease == lease {
			o.Crashed = version.Stamps
		}
	})
}

// removeCrashed removes a directory if it contains only what a crashed service has written.
func (r *relief) removeCrashed(ctx context.Context, e entry) (removed bool) {
	if !r.informed() || r.stateOf(e, r.measure(ctx, e)) != crashed {
		return false
	}
	return r.currentState(ctx, e) == crashed && r.remove(e, causeCrashed)
}
