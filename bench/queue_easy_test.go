package main

import (
	"cmp"
	"slices"
)

// easyHost is a host under EASY backfilling: jobs start in the order of their submission. The first job that
// must wait gets a reservation, and later jobs start only if they do not delay it.
type easyHost struct {
	size     int
	busy     []*traceJob // the job on each device that is in use
	reserved int         // devices
}

func (h *easyHost) free() int { return h.size - len(h.busy) }

// freeByMS returns the time at which the limits of its jobs leave n devices free. n is at most the size.
func (h *easyHost) freeByMS(n int) int64 {
	ends := make([]int64, h.free(), h.size)
	for _, j := range h.busy {
		ends = append(ends, j.limitEndMS(j.startMS))
	}
	slices.Sort(ends)
	return ends[n-1]
}

func (j *traceJob) limitEndMS(startMS int64) int64 {
	if j.limitS == 0 {
		return neverMS
	}
	return startMS + j.limitS*1000
}

// replayEASY sets the starts of the jobs.
func replayEASY(jobs []*traceJob) {
	var hosts []*easyHost
	for _, size := range traceHosts {
		hosts = append(hosts, &easyHost{size: size})
	}
	var queue []*traceJob
	for nowMS := int64(0); nowMS != neverMS; {
		for ; len(jobs) > 0 && jobs[0].submitMS == nowMS; jobs = jobs[1:] {
			queue = append(queue, jobs[0])
		}
		for _, h := range hosts {
			h.reserved = 0
			h.busy = slices.DeleteFunc(h.busy, func(j *traceJob) bool { return j.startMS+j.runtimeMS == nowMS })
		}
		queue = backfill(hosts, queue, nowMS)
		nowMS = neverMS
		if len(jobs) > 0 {
			nowMS = jobs[0].submitMS
		}
		for _, h := range hosts {
			for _, j := range h.busy {
				nowMS = min(nowMS, j.startMS+j.runtimeMS)
			}
		}
	}
}

// backfill starts jobs, each on the fullest hosts that have room for it, and returns the others.
func backfill(hosts []*easyHost, queue []*traceJob, nowMS int64) (waiting []*traceJob) {
	var reservedMS int64 // the start of the first waiting job
	for _, j := range queue {
		endsInTime := reservedMS != neverMS && j.limitEndMS(nowMS) <= reservedMS
		var fit []*easyHost
		for _, h := range hosts {
			if h.free() >= j.perHost && (endsInTime || h.free()-h.reserved >= j.perHost) {
				fit = append(fit, h)
			}
		}
		if len(fit) < j.hosts {
			if len(waiting) == 0 {
				reservedMS = reserveHosts(hosts, j)
			}
			waiting = append(waiting, j)
			continue
		}
		slices.SortStableFunc(fit, func(a, b *easyHost) int { return cmp.Compare(a.free(), b.free()) })
		j.startMS = nowMS
		for _, h := range fit[:j.hosts] {
			h.busy = append(h.busy, slices.Repeat([]*traceJob{j}, j.perHost)...)
		}
	}
	return waiting
}

// reserveHosts reserves devices on the hosts that have room for a job first, and returns that time. Among equal hosts, as
// without limits, it chooses the emptiest.
func reserveHosts(hosts []*easyHost, j *traceJob) (startMS int64) {
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(h *easyHost) bool { return h.size < j.perHost })
	slices.SortStableFunc(hosts, func(a, b *easyHost) int {
		return cmp.Or(cmp.Compare(a.freeByMS(j.perHost), b.freeByMS(j.perHost)), cmp.Compare(b.free(), a.free()))
	})
	for _, h := range hosts[:j.hosts] {
		h.reserved = j.perHost
	}
	return hosts[j.hosts-1].freeByMS(j.perHost)
}
