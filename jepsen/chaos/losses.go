package main

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/model"
)

// Most jobs of a run take less than a second, so a random fault rarely ends one that can run again. A long run
// also switches off the host of longer jobs, at intervals.

const (
	// lossEvery is the time between two losses. Each takes about two attempts.
	lossEvery = time.Minute
	// One of writeOffEvery losses lasts writeOffTime, so that the jobs continue elsewhere without their files.
	writeOffEvery, writeOffTime = 4, 28 * time.Second
	// lossJobs are submitted for each, with lossSteps of 0.1 s.
	lossJobs, lossSteps = 4, 30
	// lossClient is the number of the first of their clients.
	lossClient = 100
)

// loseAttempts runs jobs with retries, and switches off the host that has the most of them.
func (l *load) loseAttempts(t *faults.Target, round int) {
	var mu sync.Mutex // guards ids
	var ids []string
	for i := range lossJobs {
		u := &user{number: lossClient + i, round: round, rand: rand.New(rand.NewPCG(l.h.Seed, uint64(lossClient+round*lossJobs+i)))}
		api, err := l.client(u.rand, e2e.AdminToken)
		if err != nil {
			l.problem("client for the loss of attempts: " + err.Error())
			return
		}
		u.api, u.second = api, api
		l.wait.Go(func() {
			defer api.Close()
			kind, o := "background", l.resumable(u, lossSteps)
			if i%2 == 0 || round%writeOffEvery == 1 {
				kind, o = "counter", l.counting(u, u.submitter(), lossSteps)
				o.Results = []string{"out"}
			}
			o.Retries, o.Submitter = 3, "ann"
			if id, ok := l.submit(u, kind, o, 0); ok {
				mu.Lock()
				ids = append(ids, id)
				mu.Unlock()
				l.watch(u, id, u.mark(), 0)
			}
		})
	}
	host := l.awaitBusiestHost(func(id string) bool {
		mu.Lock()
		defer mu.Unlock()
		return slices.Contains(ids, id)
	})
	if host == "" {
		return
	}
	off := time.Second
	if round%writeOffEvery == 1 {
		off = writeOffTime
	}
	l.inject(t, faults.PowerOff(host), off)
	l.awaitControllers()
}

// awaitBusiestHost returns a host on which two of some jobs run or, after a while, one. It returns "" if none does.
func (l *load) awaitBusiestHost(counts func(job string) bool) string {
	const patience, limit = 5 * time.Second, 15 * time.Second
	for begin := l.now(); l.now()-begin < limit && l.ctx.Err() == nil; l.pause(200 * time.Millisecond) {
		read, _ := l.readOnce(l.c.Leader())
		jobs := map[string]int{}
		for _, d := range read.Devices {
			if !counts(d.Job) {
				continue
			}
			host, _ := model.SplitDeviceID(d.ID)
			if jobs[host]++; jobs[host] > 1 || l.now()-begin > patience {
				l.pause(500 * time.Millisecond) // the last one may only be assigned
				return host
			}
		}
	}
	return ""
}
