package relay

import (
	"context"
	"io"
	"net/http"
	"time"
)

// SendBody is Send in the body of a response, so that the connection can serve another request
// afterwards. The reader cannot send acks or keepalives, so one that reads nothing for 30 s is
// disconnected. The last frame is sent when the handler returns.
func SendBody(ctx context.Context, w http.ResponseWriter, from int64, source Source) error {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{}) // it would end ctx
	l := newLink(responseBody{w, control}, readerTimeout)
	s := &sender{link: l, flush: control.Flush}
	parted := make(chan struct{})
	unpart := context.AfterFunc(ctx, func() {
		defer close(parted)
		l.part(partingGrace)
	})
	g := newGather(ctx, source, from)
	err := s.pump(ctx, g)
	if err != nil {
		s.sendReason(err)
	}
	if !unpart() {
		<-parted // w must not be used after the handler has returned
	}
	g.stop()
	return err
}

// responseBody is a Conn that can only be written.
type responseBody struct {
	io.Writer
	*http.ResponseController
}

func (responseBody) Read([]byte) (int, error) { return 0, io.EOF }
func (responseBody) Close() error             { return nil }
