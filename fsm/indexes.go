package fsm

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// namedKey is the key of a job with a name, such as that of its device.
type namedKey struct {
	name string
	scheduler.Order
}

// Less sorts by name first.
func (k namedKey) Less(l namedKey) bool {
	if k.name != l.name {
		return k.name < l.name
	}
	return k.Order.Less(l.Order)
}

// jobKeys are the keys of a job in the indexes of View. The zero key means that the job is not in
// the index.
type jobKeys struct {
	name                                         namedKey
	queue, state, end, start, hold, session      scheduler.Order
	returned, transfer, bare, files              scheduler.Order
	selector, submitter, copies, userEnd, bundle namedKey
	devices, pinned                              []string
	retained                                     bool // see countsAsRetained
}

// keysOf returns the keys of a job; nil has none.
func keysOf(j *model.Job) (k jobKeys) {
	if j == nil {
		return k
	}
	at := func(first int64) scheduler.Order { return scheduler.Order{At: first, Number: j.Number} }
	k.state = at(int64(j.State))
	if j.Template == nil { // see indexHistory
		k.submitter = namedKey{j.Submitter, at(0)}
		if j.Name != "" {
			k.name = namedKey{j.Name, at(0)}
		}
	}
	if j.Template == nil || j.Pinned == "" {
		k.devices = historyDevices(j)
	}
	if j.Hold != 0 {
		k.hold = at(int64(j.Hold))
	}
	if j.Kind == model.KindCopy && j.State.Active() {
		k.copies = namedKey{j.Host, at(0)}
	}
	if j.Bundle != nil && !j.State.Terminal() && j.Template == nil { // see indexTemplate
		k.bundle = namedKey{bundleName(j), at(0)}
	}
	if n := len(j.Earlier); n > 0 {
		k.returned = at(j.Earlier[n-1].FinishedAtMS)
	}
	if hasSession(j) {
		k.session = at(0)
	}
	if j.State.Terminal() {
		k.end = at(j.EndUptimeMS)
	}
	if j.IsTransfer() {
		k.transfer = k.end
	}
	if isPrunable(j) {
		k.userEnd = namedKey{j.Submitter, k.end}
		switch {
		case j.IsTransfer():
		case j.Kind == model.KindJob && j.HasDirectory():
			k.files = k.end
		default:
			k.bare = k.end
		}
	}
	k.retained = countsAsRetained(j)
	if j.InQueue() {
		k.queue = scheduler.OrderOf(j)
		if k.pinned = j.PinnedDevices(); k.pinned == nil {
			k.selector = namedKey{j.Selector, k.queue}
		}
	}
	if j.StartByMS != 0 && (j.InQueue() || j.Gated()) {
		k.start = at(j.StartByMS)
	}
	return k
}

// indexJob updates the indexes and counters for a job. old is nil for a new row, now for a deleted
// one.
func (v *View) indexJob(old, now *model.Job) {
	was, is := keysOf(old), keysOf(now)
	v.indexQueue(old, now)
	v.indexGates(old, now)
	v.indexMember(old, now)
	v.indexWork(old, now)
	v.repeats.move(old, now, repeatedBy, sharesSubmit)
	v.refused.move(refusedKey(old), refusedKey(now))
	v.byState.move(was.state, is.state)
	v.byEnd.move(was.end, is.end)
	v.transfers.move(was.transfer, is.transfer)
	v.endedBare.move(was.bare, is.bare)
	v.endedFiles.move(was.files, is.files)
	v.byUserEnd.move(was.userEnd, is.userEnd)
	v.returned.move(was.returned, is.returned)
	v.byStart.move(was.start, is.start)
	v.byHold.move(was.hold, is.hold)
	v.copies.move(was.copies, is.copies)
	v.bundles.move(was.bundle, is.bundle)
	v.sessions.move(was.session, is.session)
	v.bySelector.move(was.selector, is.selector)
	v.bySubmitter.move(was.submitter, is.submitter)
	v.byName.move(was.name, is.name)
	for _, d := range was.devices {
		if !slices.Contains(is.devices, d) {
			v.byDevice.drop(namedKey{d, scheduler.Order{Number: old.Number}})
		}
	}
	for _, d := range is.devices {
		if !slices.Contains(was.devices, d) {
			v.byDevice.add(namedKey{d, scheduler.Order{Number: now.Number}})
		}
	}
	if was.queue != is.queue {
		for _, d := range was.pinned {
			v.pinned.drop(namedKey{d, was.queue})
		}
		for _, d := range is.pinned {
			v.pinned.add(namedKey{d, is.queue})
		}
	}
	resized := was.state != is.state || was.name != is.name || len(old.Env) != len(now.Env)
	if resized {
		v.countBytes(old, -1)
		v.countBytes(now, 1)
	}
	if resized || was.queue != is.queue || was.submitter != is.submitter || was.retained != is.retained {
		v.held.countJob(old, -1)
		v.held.countJob(now, 1)
	}
}

// countBytes adds the memory of a job to the counters, or subtracts it if sign is -1.
func (v *View) countBytes(j *model.Job, sign int64) {
	switch {
	case j == nil:
	case j.State == model.JobQueued:
		v.queuedBytes += sign * jobBytes(j)
	case j.State.Terminal():
		v.finishedBytes += sign * jobBytes(j)
		if j.IsTransfer() {
			v.transferBytes += sign * jobBytes(j)
		}
	}
}

// buildIndexes builds the indexes and counters from the rows. They must be empty.
func (v *View) buildIndexes() {
	for _, j := range v.jobs.scan {
		v.indexJob(nil, j)
	}
	for key, q := range v.requests.scan {
		v.requestAge.add(requestKey{q.UptimeMS, key})
		v.held.countRequest(q, 1)
	}
}

// hasSession reports whether a job ends when its client is silent.
func hasSession(j *model.Job) bool {
	return j != nil && j.SessionS != 0 && j.Rank == 0 && !j.State.Terminal() && (!j.SessionQueue || j.State == model.JobQueued || j.AwaitsFiles())
}

// historyDevices returns the devices whose history includes a job: those it was placed on, or the
// one it is pinned to. A copy uses no device.
func historyDevices(j *model.Job) []string {
	switch {
	case j.Kind == model.KindCopy:
		return nil
	case len(j.Devices) > 0:
		return j.Devices
	default:
		return j.PinnedDevices()
	}
}

// selectors yields the selectors of queued jobs, and the number of jobs with each.
func (v *View) selectors() iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		x := &v.bySelector
		for at := 0; at < x.len(); {
			key, _ := x.tree.GetAt(at)
			end := x.rank(namedKey{key.name, lastOrder})
			if !yield(key.name, end-at) {
				return
			}
			at = end
		}
	}
}

// firstOrder sorts before every place in the queue, and lastOrder after it.
var (
	firstOrder = scheduler.Order{At: math.MinInt64}
	lastOrder  = scheduler.Order{At: math.MaxInt64, Number: math.MaxUint64}
)

// requestKey is the key of a request in the index by age.
type requestKey struct {
	uptime int64
	key    string
}

// Less sorts the oldest request first.
func (k requestKey) Less(l requestKey) bool {
	return cmp.Or(cmp.Compare(k.uptime, l.uptime), cmp.Compare(k.key, l.key)) < 0
}

// Memory of a job in addition to its texts, measured with BenchmarkMemory. rowBytes: the row, an
// older version that a tree node may still reference, and the index keys. argBytes: a string of the
// command. variableBytes: a map entry of the environment, with the rounding of its two strings.
const (
	rowBytes      = 1024
	argBytes      = 16 + 8
	variableBytes = 96
	parentBytes   = 48  // a model.Dependency, and its key in the index
	servesBytes   = 48  // a model.Serves
	bundleBytes   = 192 // a model.Bundle, and its key in the index
)

// jobBytes is the approximate memory of a job, which counts against MaxQueuedBytes, then
// MaxFinishedBytes. While a job is queued, only a new name changes it; after its end, only
// forgetSecrets does.
func jobBytes(j *model.Job) int64 {
	if j.Template != nil { // see templateBytes
		return int64(rowBytes + len(j.KillBy) + len(j.EndReason))
	}
	n := rowBytes + len(j.Pinned) + len(j.Selector) + len(j.Cwd) + len(j.ClientCwd) + len(j.ClientVenv) + len(j.Submitter) +
		len(j.Identity) + len(j.ClientKey) + len(j.Note) + len(j.KillBy) + len(j.EndReason) + len(j.Image) + len(j.Name) + len(j.Entrypoint) + len(j.Setup) + j.Mirror.Bytes()
	n += j.Volumes.Bytes() + len(j.Umask)
	for _, args := range [][]string{j.Command, j.Mounts, j.Results, j.Secrets} {
		for _, arg := range args {
			n += argBytes + len(arg)
		}
	}
	for _, name := range j.Notify {
		n += argBytes + len(name)
	}
	n += (len(j.After) + len(j.From)) * parentBytes
	for _, p := range j.FromPaths {
		n += parentBytes + argBytes + len(p.Path)
	}
	if j.Bundle != nil {
		n += bundleBytes + len(j.Bundle.ID) + len(j.Bundle.Commit)
	}
	if j.Serves != nil {
		n += servesBytes + len(j.Serves.Service) + len(j.Serves.Ready)
	}
	return int64(n) + int64(len(j.Env))*variableBytes + j.EnvBytes()
}
