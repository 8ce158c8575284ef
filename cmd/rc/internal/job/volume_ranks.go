package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/internal/net/overload"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// findSeparateCopies passes a change to addChanges for each writable volume of a multi-node job
// that is known to be another directory on two of the job's possible hosts. --ignore-changes
// accepts it, because some FUSE file systems number their inodes separately on each host.
func (r *Tracker) findSeparateCopies(o client.SubmitOptions) {
	if r.again != nil {
		earlier, changes := r.again.job, r.again.Changes
		o.Hosts, o.Selector = cmp.Or(changes.Hosts, earlier.Hosts), cmp.Or(changes.Selector, earlier.Selector)
	}
	for _, v := range o.Volumes {
		if o.Hosts <= 1 || v.Mode == model.VolumeReadOnly {
			continue
		}
		if hosts := r.separateHosts(o, v); hosts != "" {
			r.addChanges([]change{{
				key:  "separate " + v.Location(),
				text: fmt.Sprintf("%s have separate copies of volume %q, so the ranks could resume from different checkpoints", hosts, v.Path),
				choices: suggest.AdviceList("Run without the volume, so that the job's files there are ordinary results: add "+r.omitFlag(v),
					"If the job only reads the volume, make it read-only; otherwise, use a directory on a shared file system"),
			}})
		}
	}
}

// separateHosts names two possible hosts of the job on which v has different inode numbers, or
// returns "". A host that does not answer in time is not compared.
func (r *Tracker) separateHosts(o client.SubmitOptions, v model.Volume) string {
	ctx, cancel := overload.WithTimeout(r.ctx, 3*adviceTimeout) // three requests in a row
	defer cancel()
	hosts, _ := r.Client.Hosts(ctx) // the submission reports the error
	if e, err := r.Client.Explain(ctx, client.ExplainOptions{Selector: r.onVolumeHosts(o.Selector)}); err == nil && len(e.Matching) > 0 {
		hosts = slices.DeleteFunc(hosts, func(h wire.Host) bool {
			return !slices.ContainsFunc(e.Matching, func(id string) bool { return strings.HasPrefix(id, h.Name+":") })
		})
	}
	inodes := make([]uint64, len(hosts))
	var requests sync.WaitGroup
	for i, h := range hosts {
		if canInspect(v, h) {
			requests.Go(func() {
				status, _ := r.inspectVolume(ctx, h, v.Dir, r.Submitter)
				inodes[i] = status.Inode
			})
		}
	}
	requests.Wait()
	first := slices.IndexFunc(inodes, func(inode uint64) bool { return inode != 0 })
	other := slices.IndexFunc(inodes, func(inode uint64) bool { return inode != 0 && inode != inodes[first] })
	if other < 0 {
		return ""
	}
	return hosts[first].Name + " and " + hosts[other].Name
}
