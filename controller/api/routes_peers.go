package api

import (
	"net/http"

	"rcd/controller/api/auth"
	"rcd/relay"
)

// peerServer implements peer.Server, so that package peer can register the routes for requests
// between controllers on this server.
type peerServer struct{ s *server }

func (p peerServer) Handle(pattern string, h func(http.ResponseWriter, *http.Request) (any, error)) {
	p.s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		body, err := h(w, r)
		if err != nil {
			p.s.fail(w, r, p.s.peerError(w, err))
			return
		}
		_ = p.s.send(w, reply{status: http.StatusOK, body: body})
	})
}

func (p peerServer) HandleStream(pattern string, h func(http.ResponseWriter, *http.Request) error) {
	stream := within(p.s.readers, func(w http.ResponseWriter, r *http.Request, _ auth.Identity) error { return h(w, r) })
	p.s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if err := stream(w, r, auth.Identity{}); err != nil {
			p.s.fail(w, r, err)
		}
	})
}

func (peerServer) Upgrade(w http.ResponseWriter, r *http.Request) (relay.Conn, error) {
	defer markHijacked(w)
	return relay.Upgrade(w, r)
}

func (peerServer) ReadBody(w http.ResponseWriter, r *http.Request, limit int) ([]byte, error) {
	return readBody(w, r, limit)
}

func (peerServer) Refuse(code, format string, args ...any) error {
	return refuse(code, format, args...)
}
