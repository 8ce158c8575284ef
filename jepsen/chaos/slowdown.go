package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

// slowdowns returns the chosen faults that make disks or links slow.
func (o options) slowdowns() []faults.Fault {
	return o.chosen(slices.Clone(faults.Slowdowns)...)
}

// timeWrite sends a write with a new client, and waits until it succeeds or limit has passed. The
// background write probe is no substitute, because its pending request may have been committed
// before the fault began.
func (l *load) timeWrite(limit time.Duration) history.Probe {
	p := history.Probe{Call: l.now()}
	ctx, cancel := context.WithTimeout(l.ctx, limit)
	defer cancel()
	api, err := l.client(rand.New(rand.NewPCG(l.h.Seed, uint64(p.Call))), e2e.AdminToken)
	if err == nil {
		defer api.Close()
		quota := int64(l.h.Quotas[limited])
		err = l.persist(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return api.SetQuota(ctx, limited, &quota)
		})
	}
	p.Return, p.Failed = l.now(), err != nil
	if err != nil {
		l.log("%6.1f s  the write failed: %v", p.Return.Seconds(), err)
	}
	return p
}

// missedSlowdowns returns an entry for History.Lacks for each kind of slowdown that was injected but
// never took effect.
func (o options) missedSlowdowns(h *history.History) (texts []string) {
	for _, kind := range o.slowdowns() {
		if faultsByKind(h)[kind.Name] > 0 && !tookEffect(h, kind) {
			texts = append(texts, kind.Name+" never took effect")
		}
	}
	return texts
}
