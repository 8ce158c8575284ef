package web

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"golang.org/x/net/websocket"

	"rcd/client"
	"rcd/wire"
)

const (
	// aliveEvery is the interval between keepalive messages. The page labels a log as live for ten
	// seconds after any message, which tolerates one late keepalive.
	aliveEvery = 4 * time.Second
	// writeTimeout limits each write to a browser.
	writeTimeout = 30 * time.Second
)

// message is what a browser receives.
type message struct {
	Event string `json:"event"`
	Data  any    `json:"data,omitempty"`
}

// socket sends messages to one browser.
type socket struct{ conn *websocket.Conn }

func (s socket) send(m message) error {
	if err := s.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	return websocket.JSON.Send(s.conn, m)
}

// live returns the handler of a WebSocket. Browsers open at most six HTTP connections to a host, over all
// tabs, so that streams over HTTP would block further pages. WebSockets do not count.
func (d *dashboard) live(send func(*visit, socket)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		change := r.Clone(r.Context())
		change.Method = http.MethodPost // other sites can open a WebSocket, but must not read it
		if err := d.protection.Check(change); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		if r.Header.Get("Upgrade") == "" {
			http.Error(w, "this address is for WebSockets", http.StatusUpgradeRequired)
			return
		}
		v, err := d.visitOf(r.Context(), r, false)
		if err != nil {
			d.fail(w, r, err)
			return
		}
		defer v.Close()
		websocket.Server{Handler: func(conn *websocket.Conn) {
			ctx, cancel := context.WithCancel(v.ctx)
			v.ctx = ctx
			stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) }) // ends reads and writes
			defer stop()
			var reading sync.WaitGroup
			reading.Go(func() {
				defer cancel() // the browser is gone
				_, _ = io.Copy(io.Discard, conn)
			})
			send(v, socket{conn})
			cancel()
			reading.Wait()
		}}.ServeHTTP(w, r)
	}
}

// liveEvents sends a message after each change of the cluster. It contains no data, because the browser then
// requests the page again.
func (v *visit) liveEvents(out socket) {
	ctx, cancel := context.WithCancel(v.ctx)
	defer cancel()
	changes, ended := make(chan struct{}, 1), make(chan error, 1)
	go func() {
		_, err := v.Events(ctx, client.EventsOptions{Cluster: true}, func(client.Event) error {
			select {
			case changes <- struct{}{}:
			default: // one message stands for all changes before it
			}
			return nil
		})
		ended <- err
	}()
	defer func() { <-ended }()
	defer cancel()
	if peers, err := v.RaftPeers(ctx, ""); err == nil && out.send(message{Event: "others", Data: otherPages(peers, v.r)}) != nil {
		return
	}
	alive := time.NewTicker(aliveEvery)
	defer alive.Stop()
	for {
		var err error
		select {
		case <-changes:
			err = out.send(message{Event: "change"})
		case <-alive.C:
			err = out.send(message{Event: "alive"})
		case err = <-ended:
			ended <- err
		}
		if err != nil {
			return // the browser reconnects
		}
	}
}

// otherPages returns the origins of the dashboards of the other controllers by ID, for a browser that loses
// this one. Each serves it at the address for agents and controllers, with the certificate of the cluster. If
// it has the port of this request for clients, the browser uses that.
func otherPages(peers []wire.RaftPeer, r *http.Request) map[string]string {
	here := url.URL{Scheme: "http", Host: r.Host}
	if r.TLS != nil {
		here.Scheme = "https"
	}
	others := map[string]string{}
	for _, p := range peers {
		host, port, err := net.SplitHostPort(p.Address)
		_, clients, _ := net.SplitHostPort(p.HTTP)
		switch {
		case p.Self || err != nil:
		case clients == here.Port() && clients != port:
			others[p.ID] = here.Scheme + "://" + net.JoinHostPort(host, clients)
		default:
			others[p.ID] = "https://" + p.Address
		}
	}
	return others
}
