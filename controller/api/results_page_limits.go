package api

import (
	"context"
	"net/http"
	"sync"
	"time"

	"rcd/controller/api/auth"
	"rcd/internal/fair"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/wire"
)

const (
	// sharedPages is the limit for fair.Admits, whose reserve raises it to wire.MaxPages.
	sharedPages = wire.MaxPages - wire.MaxUserPages
	// pageWait is how long a request waits for a slot. It leaves a forwarded request time to run.
	pageWait = 3 * time.Second
)

var errTooManyPages = refuse(wire.CodeOverloaded, "the controller is already sending as many results as it can; try again in a few seconds").
	with(steps.ShowLoad)

// pageSlots limits the pages of results that are in a controller's memory. Unlike fair.Slots, it
// lets a request wait: a client's next request can arrive before its previous one has freed its
// slot. The zero value is ready for concurrent use.
type pageSlots struct {
	mu     sync.Mutex // guards the fields below
	total  int64
	byUser map[string]int64 // without zeros
	freed  chan struct{}    // closed by the next release; nil if nobody waits
}

// acquire waits for a slot until ctx ends. If it returns true, the caller must call release.
func (p *pageSlots) acquire(ctx context.Context, user string) bool {
	for {
		freed := p.take(user)
		if freed == nil {
			return true
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return false
		}
	}
}

// take takes a slot and returns nil, or returns a channel that is closed when one may be free.
func (p *pageSlots) take(user string) (freed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if own := p.byUser[user]; own < wire.MaxUserPages && fair.Admits(sharedPages, p.total, own, 1) {
		if p.byUser == nil {
			p.byUser = map[string]int64{}
		}
		p.total++
		p.byUser[user]++
		return nil
	}
	if p.freed == nil {
		p.freed = make(chan struct{})
	}
	return p.freed
}

func (p *pageSlots) release(user string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total--
	if p.byUser[user]--; p.byUser[user] == 0 {
		delete(p.byUser, user)
	}
	if p.freed != nil {
		close(p.freed)
		p.freed = nil
	}
}

// limitPages runs h with a slot for a page. A waiting request has not read its body yet.
func (s *server) limitPages(h handler) handler {
	return within(s.readers, func(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
		ctx, cancel := context.WithTimeout(r.Context(), pageWait)
		stop := progress.Waiting(w, r, func() {})
		acquired := s.Reads.pages.acquire(ctx, who.Scope)
		stop()
		cancel()
		if !acquired {
			return errTooManyPages
		}
		defer s.Reads.pages.release(who.Scope)
		return h(w, r, who)
	})
}
