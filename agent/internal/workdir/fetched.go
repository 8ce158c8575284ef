package workdir

import (
	"context"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/bundle/resultlist"
	"rcd/model"
	"rcd/wire"
)

// MarkFetched records that the owner has downloaded everything that a job wrote, provided that the
// order's digest matches the directory. It lists the directory, which can take a long time.
func (d *Dirs) MarkFetched(ctx context.Context, order wire.FetchedOrder) {
	dir, err := d.find(Attempt{Cluster: d.Table().Cluster, Number: order.Directory, Owner: order.Owner})
	if err != nil {
		return
	}
	listed := readOrigin(dir)
	var digest resultlist.Digest
	stamps, err := hashStamps(mapFiles(d.results(ctx, dir, listed.allWork()), func(f *file) error {
		if f.Type != bundle.Dir {
			digest = digest.With(string(f.Path), f.Size, f.Modified)
		}
		return nil
	}))
	if err != nil || digest.String() != order.Digest {
		return
	}
	d.updateOrigin(order.Directory, func(o *origin) {
		if *o != (origin{}) && o.Run == listed.Run {
			o.Fetched = stamps
		}
	})
	d.forget(dir)
	d.counter.forget(order.Directory)
	d.released.Store(time.Now().UnixNano())
}

// allWork selects everything that the job wrote, including files outside of --results.
func (o *origin) allWork() Selection { return Selection{Paths: o.resultPaths(), Part: model.PartAll} }
