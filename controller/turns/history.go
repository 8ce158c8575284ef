package turns

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// A History counts requests in consecutive time periods, of which the newest is still in progress.
const (
	periods      = 6
	periodLength = 10 * time.Second
)

// History counts the requests of about the last minute. Its zero value is ready for use, and it is
// safe for concurrent use.
type History struct {
	mu      sync.Mutex // guards periods
	periods []period   // oldest first
}

type period struct {
	begun time.Time
	users map[string]Count
}

// Count contains the recent requests of one user.
type Count struct {
	User     string
	Requests int // including the rejected ones
	Rejected int
	Used     time.Duration // time in slots
}

func (c Count) plus(other Count) Count {
	return Count{c.User, c.Requests + other.Requests, c.Rejected + other.Rejected, c.Used + other.Used}
}

func (h *History) add(c Count) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	if len(h.periods) == 0 || now.Sub(h.periods[len(h.periods)-1].begun) >= periodLength {
		h.expire(now)
		h.periods = append(h.periods, period{now, map[string]Count{}})
	}
	users := h.periods[len(h.periods)-1].users
	users[c.User] = c.plus(users[c.User])
}

func (h *History) expire(now time.Time) {
	h.periods = slices.DeleteFunc(h.periods, func(p period) bool { return now.Sub(p.begun) >= periods*periodLength })
}

// Recent returns the counts of all users. Those with the most time in slots come first, because
// users with many rejections may only be waiting behind them.
func (h *History) Recent() []Count {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.expire(time.Now())
	sums := map[string]Count{}
	for _, p := range h.periods {
		for user, c := range p.users {
			sums[user] = c.plus(sums[user])
		}
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b Count) int {
		return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(b.Rejected, a.Rejected), cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.User, b.User))
	})
}
