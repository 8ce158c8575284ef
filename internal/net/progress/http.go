package progress

import (
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"time"
)

const (
	// option, in the header Connection, requests the status 102. Proxies do not pass that header on,
	// and some of them would take the status for the final one.
	option = "Rc-Progress"
	// signalEvery is a quarter of the shortest time after which a client begins a second attempt.
	signalEvery = 250 * time.Millisecond
	// waitingEvery is the interval between the signals that Waiting sends. It is well below the 350
	// ms of silence after which a client asks other controllers about this one.
	waitingEvery = 100 * time.Millisecond
	// blockedAfter is how long writing a signal may take before the client counts as not reading. A
	// write to a socket with free buffer space is far quicker.
	blockedAfter = 10 * time.Millisecond
	// signalTimeout limits the write of a signal to a client that does not read.
	signalTimeout = 10 * time.Second
)

// Source is a connection that reports bytes before Read returns them. TLS returns only complete
// records, and one can take seconds on a shared link.
type Source interface {
	// OnReceive calls f whenever bytes arrive, until stop or the next OnReceive is called.
	OnReceive(f func()) (stop func())
}

// Ask sends a request with send, and reports to its context the signals of the server and the receipt
// of a body with the status 200. It may add a header to r.
func Ask(r *http.Request, send func(*http.Request) (*http.Response, error)) (*http.Response, error) {
	ctx := r.Context()
	if r.Header.Get("Connection") == "" {
		r.Header.Set("Connection", option)
	}
	var source Source
	resp, err := send(r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) { source, _ = got.Conn.(Source) },
		Got1xxResponse: func(int, textproto.MIMEHeader) error {
			Report(ctx)
			return nil
		},
	})))
	if err != nil || resp.StatusCode != http.StatusOK || resp.ContentLength == 0 {
		return resp, err
	}
	b := body{Reader(resp.Body, func(int) { Report(ctx) }), resp.Body, func() {}}
	if source != nil {
		b.stop = source.OnReceive(func() { Report(ctx) })
	}
	resp.Body = b
	return resp, nil
}

type body struct {
	io.Reader
	closer io.Closer
	stop   func()
}

func (b body) Close() error {
	b.stop()
	return b.closer.Close()
}

// Signal returns the context of r, and sends the reports to it on to a client that uses Ask. Until it
// has called stop, the handler must not use the header of w or write to it. A signal clears the write
// deadline.
func Signal(w http.ResponseWriter, r *http.Request) (ctx context.Context, stop func()) {
	if !wantsSignals(r) {
		return r.Context(), func() {}
	}
	s := &signaller{busy: make(chan struct{}, 1), w: w, last: time.Now()}
	return Observe(r.Context(), s.send), s.stop
}

// Waiting sends progress signals while a request is queued, so that a client that uses Ask can tell
// a busy server from a stopped one. The caller must limit the wait itself. For stop, see Signal. If
// a signal is stuck because the client is not reading, stop calls blocked before it waits for that
// write, so that the caller can release resources.
func Waiting(w http.ResponseWriter, r *http.Request, blocked func()) (stop func()) {
	if !wantsSignals(r) {
		return func() {}
	}
	ended, idle := make(chan struct{}), make(chan struct{})
	timer := time.AfterFunc(waitingEvery, func() {
		defer close(idle)
		for {
			writeSignal(w)
			select {
			case <-time.After(waitingEvery):
			case <-ended:
				return
			}
		}
	})
	return func() {
		if timer.Stop() {
			return
		}
		close(ended)
		select {
		case <-idle:
		case <-time.After(blockedAfter):
			blocked()
			<-idle
		}
	}
}

func wantsSignals(r *http.Request) bool {
	return r.ProtoAtLeast(1, 1) && strings.EqualFold(r.Header.Get("Connection"), option)
}

type signaller struct {
	busy chan struct{}       // has an element while the fields below are used
	w    http.ResponseWriter // nil after stop
	last time.Time
}

func (s *signaller) send() {
	select {
	case s.busy <- struct{}{}:
		defer func() { <-s.busy }()
	default:
		return // a signal is being sent
	}
	if s.w == nil || time.Since(s.last) < signalEvery {
		return
	}
	s.last = time.Now()
	writeSignal(s.w)
}

func writeSignal(w http.ResponseWriter) {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(signalTimeout)) // writing the response hits the same error
	w.WriteHeader(http.StatusProcessing)
	_ = control.SetWriteDeadline(time.Time{})
}

func (s *signaller) stop() {
	s.busy <- struct{}{}
	s.w = nil
	<-s.busy
}
