package relay

import (
	"context"
	"sync"
)

const (
	// DefaultWindow is the memory for one reader on a forwarding controller, in bytes. It is about
	// the amount of data in transit on a fast connection.
	DefaultWindow = 1 << 20

	// recordCost is added to the size of each record, so that gaps and single bytes are limited,
	// too.
	recordCost = 64
	// stampCost is the size of a wire.Stamp.
	stampCost = 16
	// reuseFrom is the size from which records reuse the memory of earlier ones. Smaller ones would occupy
	// much more than they count.
	reuseFrom = coalesceBytes / 2
)

// Conduit is a bounded queue of records between one writer, who uses it as a Sink, and one reader,
// who uses it as a Source. When it is full, the writer waits. In this way a slow reader slows down
// the sender, also over several hops.
type Conduit struct {
	window int
	// readable and writable contain a token after a change.
	readable, writable chan struct{}

	mu      sync.Mutex // guards the fields below
	queue   []Record
	held    int      // size of queue
	taken   int64    // offset after the last record
	failure error    // returned by Next when the queue is empty
	lent    []byte   // of the last record from Next
	spare   [][]byte // of earlier ones, for new records
}

// NewConduit returns an empty conduit for about window bytes, or DefaultWindow if window is not
// positive.
func NewConduit(window int) *Conduit {
	if window <= 0 {
		window = DefaultWindow
	}
	return &Conduit{window: window, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
}

// Take copies record into the conduit and waits until there is space. A record larger than the
// window is accepted when the conduit is empty. If ctx ends first, Take returns the cause and has
// not taken the record.
func (c *Conduit) Take(ctx context.Context, record Record) error {
	data, isData := record.(Data)
	for {
		c.mu.Lock()
		if c.held == 0 || c.held+cost(record) <= c.window {
			if isData {
				c.push(data)
			} else {
				c.queue = append(c.queue, record)
				c.held += cost(record)
			}
			_, c.taken = record.span()
			c.mu.Unlock()
			signal(c.readable)
			return nil
		}
		c.mu.Unlock()
		select {
		case <-c.writable:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Taken returns the offset after the last record that the conduit has taken, or 0.
func (c *Conduit) Taken() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.taken
}

// push appends a copy of data, or extends the last record if data continues it.
func (c *Conduit) push(data Data) {
	if n := len(c.queue); n > 0 {
		last, isData := c.queue[n-1].(Data)
		_, to := c.queue[n-1].span()
		if isData && to == data.Offset && len(last.Bytes)+len(data.Bytes) <= coalesceBytes && last.continuedBy(data) {
			c.held -= cost(last)
			last.append(data)
			c.queue[n-1] = last
			c.held += cost(last)
			return
		}
	}
	own := Data{Offset: data.Offset, Stream: data.Stream}
	if n := len(c.spare); n > 0 && len(data.Bytes) >= reuseFrom {
		own.Bytes, c.spare = c.spare[n-1], c.spare[:n-1]
	}
	own.append(data)
	c.queue = append(c.queue, own)
	c.held += cost(own)
}

// cost returns how much of the window a record uses.
func cost(record Record) int {
	data, _ := record.(Data)
	return recordCost + len(data.Bytes) + stampCost*len(data.Times)
}

// Fail makes Next return err after all records were read. Only the first call has an effect. It
// never blocks.
func (c *Conduit) Fail(err error) {
	c.mu.Lock()
	if c.failure == nil {
		c.failure = err
	}
	c.mu.Unlock()
	signal(c.readable)
}

// Next returns the oldest record, whose bytes are valid until the next call. It returns the error of Fail,
// or the cause with which ctx ended.
func (c *Conduit) Next(ctx context.Context) (Record, error) {
	for {
		c.mu.Lock()
		if len(c.lent) >= reuseFrom && len(c.spare) < c.window/coalesceBytes {
			c.spare = append(c.spare, c.lent[:0])
		}
		c.lent = nil
		if len(c.queue) > 0 {
			record := c.queue[0]
			if data, isData := record.(Data); isData {
				c.lent = data.Bytes
			}
			c.queue[0] = nil
			c.queue = c.queue[1:]
			c.held -= cost(record)
			c.mu.Unlock()
			signal(c.writable)
			return record, nil
		}
		failure := c.failure
		c.mu.Unlock()
		if failure != nil {
			return nil, failure
		}
		select {
		case <-c.readable:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// signal adds a token unless there is one.
func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
