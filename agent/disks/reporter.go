package disks

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"rcd/agent/fileserver"
	"rcd/agent/inventory"
	"rcd/agent/proc"
	"rcd/wire"
)

const (
	// tick is how often Run looks for work, and measures the free space of local disks.
	tick = 2 * time.Second
	// shareEvery is the pause between two measurements of a network share. It is longer than tick
	// because every host in the cluster may be measuring the same share.
	shareEvery = 30 * time.Second
	// usageEvery is the pause between two surveys of the usage. A survey also starts when a disk becomes
	// low, or when its free space has changed by 1/changeShare of its size.
	usageEvery  = time.Minute
	changeShare = 100
	// pauseFactor sets the minimum pause after a measurement or survey, as a multiple of its
	// duration and capped at usageEvery. This keeps a host with hundreds of file systems or many job
	// directories from measuring continuously.
	pauseFactor = 20
)

// Host is what a Reporter needs from the agent. All methods except Copes may block.
type Host interface {
	// Measure is fileserver.Monitor.Measure.
	Measure(ctx context.Context, r fileserver.Request) (fileserver.Finding, *fileserver.Disk)
	// Copes and JobUsage are Copes and Usage of workdir.Dirs.
	Copes(device uint64) bool
	JobUsage(ctx context.Context, urgent bool) map[string][]wire.StorageUse
	// VolumeUsage is inventory.Inventory.Usage. everyAccount includes accounts that are not watched.
	VolumeUsage(ctx context.Context, everyAccount bool, isLocal func(device uint64) bool) (uses []inventory.Use, complete bool)
	// ContainerDir returns the storage of the container engine, or "".
	ContainerDir(ctx context.Context) string
}

// Place is a directory that jobs write to.
type Place struct {
	User  *proc.User // nil for the agent's own user
	Dir   string     // absolute
	Holds []string   // see wire.Disk
}

// place is a Place with its last measurement.
type place struct {
	Place
	rank    int       // index among the fixed places (see New), which need not exist; else Reporter.fixed
	expires time.Time // zero unless it comes from Watch

	measuring bool
	next      time.Time
	disk      *fileserver.Disk // the last successful measurement; nil if there is no disk to report
	hangs     string           // the mount point, while the file system does not respond

	// surveyedFree and surveyedLow describe the disk when the last finished survey began.
	surveyed, surveyedLow bool
	surveyedFree          int64
}

// survey is a snapshot of the space that job directories and volumes use.
type survey struct {
	jobs     map[string][]wire.StorageUse // by Place.Dir; nil before the first survey
	volumes  []inventory.Use
	complete bool // all volumes are listed
}

// Reporter is safe for concurrent use. It never calls a blocking method of its Host under its lock.
type Reporter struct {
	host  Host
	fixed int // the number of places given to New

	mu        sync.Mutex // guards the fields below
	places    map[string]*place
	usage     survey
	surveying bool
	// The next survey starts between earliest and latest.
	earliest, latest time.Time
	last             *wire.StorageReport
	// file stores the watched directories, unless it is "". unsaved is set while it is outdated.
	file    string
	unsaved bool
}

// New returns a reporter for the places that the host always has, which are reported first.
func New(host Host, fixed []Place) *Reporter {
	r := &Reporter{host: host, fixed: len(fixed), places: map[string]*place{}}
	for i, p := range fixed {
		r.places["fixed "+p.Dir] = &place{Place: p, rank: i}
	}
	return r
}

// Refresh requests a survey soon, because the usage may have changed. It does not block.
func (r *Reporter) Refresh() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latest = time.Time{}
}

// setPlace adds or updates a place. The caller holds mu.
func (r *Reporter) setPlace(key string, p Place) *place {
	if r.places[key] == nil {
		r.places[key] = &place{rank: r.fixed}
	}
	r.places[key].Place = p
	return r.places[key]
}

// Run keeps the report up to date until ctx ends.
func (r *Reporter) Run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { r.keepSaved(ctx) })
	for {
		r.startMeasurements(ctx, &work)
		select {
		case <-time.After(tick):
		case <-ctx.Done():
			return
		}
	}
}

func (r *Reporter) startMeasurements(ctx context.Context, work *sync.WaitGroup) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.expireWatched(now)
	for _, p := range r.places {
		if p.measuring || now.Before(p.next) {
			continue
		}
		p.measuring = true
		// Keep measuring a share that is low on space, even though that keeps it mounted. Its alarm
		// would clear as soon as no host reported it.
		mayUnmount := p.rank >= r.fixed && !r.isLow(p)
		request := fileserver.Request{User: p.User, Path: p.Dir, Background: mayUnmount}
		work.Go(func() {
			found, disk := r.host.Measure(ctx, request)
			r.mu.Lock()
			defer r.mu.Unlock()
			p.record(found, disk, p.rank < r.fixed, now)
			r.startSurvey(ctx, work)
		})
	}
}

// record stores the result of a measurement that started at began, and schedules the next one.
func (p *place) record(found fileserver.Finding, disk *fileserver.Disk, isFixed bool, began time.Time) {
	p.measuring, p.hangs = false, ""
	switch {
	case found.State == fileserver.Unresponsive && found.Point != "":
		p.hangs = found.Point
	case found.State == fileserver.LeftAlone, disk == nil, disk.Mount.Personal, !found.Exists && !isFixed:
		p.disk = nil
	case disk.Mount.ReadOnly && !isFixed: // jobs cannot fill it, and an image such as squashfs is always full
		p.disk = nil
	default:
		p.disk = disk
	}
	pause := min(pauseFactor*time.Since(began), usageEvery)
	if p.disk == nil || p.disk.Mount.Share != "" {
		pause = max(pause, shareEvery)
	}
	p.next = began.Add(pause)
}

// isLow reports whether a place's free space is below the warning threshold. Eviction normally
// keeps the disk with the job directories close to that threshold, so that disk counts as low only
// if evicting replaceable data can no longer free enough space.
func (r *Reporter) isLow(p *place) bool {
	return p.disk != nil && !p.disk.Free.Covers(p.disk.Comfortable()) && !r.host.Copes(p.disk.Device)
}

// hasChanged reports whether a place needs a new survey.
func (r *Reporter) hasChanged(p *place) bool {
	if p.disk == nil {
		return false
	}
	change := max(p.disk.Free.Bytes-p.surveyedFree, p.surveyedFree-p.disk.Free.Bytes)
	return !p.surveyed || r.isLow(p) != p.surveyedLow || change > p.disk.Size.Bytes/changeShare
}

// startSurvey starts a survey if one is due. The caller holds mu.
func (r *Reporter) startSurvey(ctx context.Context, work *sync.WaitGroup) {
	began := time.Now()
	places := slices.Collect(maps.Values(r.places))
	due := !began.Before(r.latest) || slices.ContainsFunc(places, r.hasChanged)
	if r.surveying || began.Before(r.earliest) || !due || ctx.Err() != nil {
		return
	}
	r.surveying, r.latest = true, began.Add(usageEvery)
	type state struct {
		free int64
		low  bool
	}
	states, local := map[*place]state{}, map[uint64]bool{}
	everyAccount, urgent := r.usage.jobs == nil, false
	for _, p := range places {
		if p.disk != nil {
			low := r.isLow(p)
			states[p], local[p.disk.Device] = state{p.disk.Free.Bytes, low}, p.disk.Mount.Share == ""
			urgent = urgent || low
			everyAccount = everyAccount || (low && !p.surveyedLow)
		}
	}
	work.Go(func() {
		r.surveyVolumes(ctx, everyAccount, local)
		jobs := r.host.JobUsage(ctx, urgent)
		r.mu.Lock()
		r.usage.jobs, r.earliest = jobs, time.Now().Add(min(pauseFactor*time.Since(began), usageEvery))
		for p, s := range states {
			p.surveyed, p.surveyedLow, p.surveyedFree = true, s.low, s.free
		}
		r.mu.Unlock()
		containers := r.host.ContainerDir(ctx)
		r.mu.Lock()
		defer r.mu.Unlock()
		if containers != "" {
			r.setPlace("containers", Place{Dir: containers, Holds: []string{wire.HoldsContainers}})
		}
		r.surveying = false
	})
}

// surveyVolumes updates the usage of volumes, and adds a place for each of their disks.
func (r *Reporter) surveyVolumes(ctx context.Context, everyAccount bool, local map[uint64]bool) {
	volumes, complete := r.host.VolumeUsage(ctx, everyAccount, func(device uint64) bool { return local[device] })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.usage.volumes, r.usage.complete = volumes, complete
	for _, v := range volumes {
		r.setPlace("volumes "+strconv.FormatUint(v.Device, 10), Place{User: v.Account, Dir: v.Dir, Holds: []string{wire.HoldsVolumes}})
	}
}
