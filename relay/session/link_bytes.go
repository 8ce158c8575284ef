package session

import (
	"context"
	"sync"
	"time"

	"rcd/internal/net/progress"
	"rcd/wire"
)

const (
	// bulkGrace is how long an agent keeps a bytes session without streams. The leader closes it
	// earlier, unless it has failed.
	bulkGrace = bytesIdle + 30*time.Second
	// bulkDialTimeout limits each step of a dial. A session that is late for one reader serves its retry.
	bulkDialTimeout = bytesWait
)

// bulkLink owns the bytes sessions of an agent: the current one and, for a short time, the previous
// one.
type bulkLink struct {
	wait sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	shutoff bool
	dialing int    // serial number of the session that is being opened; 0: none
	term    uint64 // of the newest session
	cancels map[int]context.CancelFunc
	serial  int
}

// dial opens a bytes session to the leader in the background. The leader requests one only
// if it has none, so an existing session is dead on its side and is closed.
func (b *bulkLink) dial(l *Link, to Route, term uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.shutoff || b.dialing != 0 && b.term == term {
		return
	}
	if b.cancels == nil {
		b.cancels = map[int]context.CancelFunc{}
	}
	b.serial++
	id := b.serial
	b.dialing, b.term = id, term
	for _, cancel := range b.cancels {
		cancel()
	}
	ctx, cancel := context.WithCancel(context.Background())
	b.cancels[id] = cancel
	b.wait.Add(1)
	go func() {
		defer b.wait.Done()
		err := b.serve(ctx, l, to, term, id)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.cancels[id]()
		delete(b.cancels, id)
		l.log.Debug("bytes session ended", "controller", to, "err", err)
	}()
}

func (b *bulkLink) dialed(id int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.dialing == id {
		b.dialing = 0
	}
}

// drop ends all sessions, also one that is being opened.
func (b *bulkLink) drop() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dialing = 0
	for _, cancel := range b.cancels {
		cancel()
	}
}

// shut ends all sessions and waits for their goroutines.
func (b *bulkLink) shut() {
	b.mu.Lock()
	b.shutoff = true
	b.mu.Unlock()
	b.drop()
	b.wait.Wait()
}

// serve opens and serves one session until it ends.
func (b *bulkLink) serve(ctx context.Context, l *Link, to Route, term uint64, id int) error {
	defer b.dialed(id)
	begun := time.Now()
	dialCtx, cancel := progress.WithTimeout(ctx, bulkDialTimeout)
	defer cancel()
	conn, err := l.config.Dial(dialCtx, to, true)
	if err != nil {
		return err
	}
	defer conn.Close()
	t, err := newTransport(conn, bulkProfile, true, l.log)
	if err != nil {
		return err
	}
	defer t.close()
	if err := sendBytesHello(dialCtx, t, wire.BytesHello{Host: l.config.Host, Instance: l.config.Instance, Term: term}); err != nil {
		return err
	}
	// For one more round trip, requests arrive that the leader has sent before it had this session. The
	// dial has taken three.
	settled := time.AfterFunc(time.Since(begun)/2, func() { b.dialed(id) })
	defer settled.Stop()
	return serveStreams(ctx, l, t)
}

func sendBytesHello(ctx context.Context, t *transport, hello wire.BytesHello) error {
	first, err := t.open(ctx)
	if err != nil {
		return err
	}
	defer first.Close()
	out := &messages{conn: first}
	return out.send(wire.AgentMessage{BytesHello: &hello})
}

// serveStreams passes each stream to the handler. It ends the session after bulkGrace without
// streams, and returns after all streams have ended.
func serveStreams(ctx context.Context, l *Link, t *transport) error {
	ctx, cancel := context.WithCancel(ctx)
	use := &streamUse{last: time.Now()}
	defer func() {
		cancel()
		t.close()
		use.wait.Wait()
	}()
	for {
		waitCtx, stop := context.WithTimeout(ctx, use.left())
		conn, err := t.accept(waitCtx)
		expired := waitCtx.Err() != nil && ctx.Err() == nil
		stop()
		switch {
		case err != nil && !expired:
			return err
		case err != nil && use.left() <= 0:
			return errIdle
		case err != nil:
			continue
		case !use.begin():
			conn.Close()
			continue
		}
		go func() {
			defer use.end()
			defer conn.Close()
			l.handler.ServeStream(ctx, conn)
		}()
	}
}

// streamUse counts the streams of a session.
type streamUse struct {
	wait sync.WaitGroup

	mu   sync.Mutex // guards the fields below
	open int
	last time.Time // when the last one ended
}

func (u *streamUse) begin() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.open >= maxStreams {
		return false
	}
	u.open++
	u.wait.Add(1)
	return true
}

func (u *streamUse) end() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.open--
	u.last = time.Now()
	u.wait.Done()
}

// left returns how much longer the session is kept.
func (u *streamUse) left() time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.open > 0 {
		return bulkGrace
	}
	return bulkGrace - time.Since(u.last)
}
