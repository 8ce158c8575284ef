package agent

import (
	"bufio"
	"context"
	"net"
	"time"

	"rcd/internal/codec"
	"rcd/internal/net/progress"
	"rcd/wire"
)

const (
	// pageSilence is how long the leader may take to send an order, or to accept pagePiece bytes.
	pageSilence = 30 * time.Second
	pagePiece   = 128 << 10
	// pageFlush is how long answers are buffered. The leader gives up after 3 s of silence.
	pageFlush = 100 * time.Millisecond
)

// servePage lists and reads the directories of a wire.PageOrder, which the leader has authorized.
// After any failure it closes the stream, and the client uses copy jobs for the unanswered jobs.
func (a *agent) servePage(ctx context.Context, conn net.Conn) {
	defer func() { _ = conn.Close() }()
	// The leader has the same limit, but it stops counting a page that hangs on this host's disk.
	defer a.pages.Add(-1)
	if a.pages.Add(1) > wire.MaxPages {
		return
	}
	var order wire.PageOrder
	_ = conn.SetReadDeadline(time.Now().Add(pageSilence)) // the read reports a closed stream
	if err := codec.ReadMessage(conn, &order, wire.MaxPageOrder); err != nil {
		a.log.Debug("failed to read the order for a page of results", "err", err)
		return
	}
	renew := func() error { return conn.SetWriteDeadline(time.Now().Add(pageSilence)) }
	out, flushed := bufio.NewWriterSize(progress.Writer{W: conn, Piece: pagePiece, Renew: renew}, pagePiece), time.Now()
	for answer := range a.files.ReadPage(ctx, order, a.config.Host, a.settings().KeepDirectories) {
		err := codec.WriteMessage(out, answer, wire.MaxJobResults)
		if err == nil && time.Since(flushed) > pageFlush {
			err, flushed = out.Flush(), time.Now()
		}
		if err != nil {
			return
		}
	}
	_ = out.Flush() // the leader may be gone
}
