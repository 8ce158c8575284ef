package e2e

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"rcd/internal/net/mux"
)

// Proxy forwards the connections to one port, so that a test can cut them without affecting the
// processes, and search the data.
type Proxy struct {
	listener net.Listener
	target   string
	captures bool
	// sources returns the ID of the process that has opened each connection; nil: not known. It takes
	// milliseconds, so it is called only while there is a fault, and for setDistance.
	sources func([]net.Conn) []string
	finding sync.Mutex // held during findSources

	mu       sync.Mutex
	shape    func(Direction) Condition // nil: no fault
	distance func(Direction) Condition // see setDistance; may be nil
	conns    map[*link]bool
	// sent contains the first maxSent bytes after the first TLS record, for each connection and
	// direction, if captures is set.
	sent []*bytes.Buffer
	wg   sync.WaitGroup
}

// Direction is one direction of a connection.
type Direction struct {
	Kind   mux.Type // mux.API also without TLS
	From   string   // ID of the process that opened the connection, or "" for a client
	Return bool     // the data from the port to that process
}

// Condition is the condition of one direction of a connection. The zero value forwards all data at once.
type Condition struct {
	Drop  bool
	Delay time.Duration // of each part of the data
	Rate  *Rate         // nil: no limit
	// Latency is like Delay, but the delays of consecutive chunks of data overlap instead of adding
	// up, as on a long-distance link.
	Latency time.Duration
}

// link is one proxied connection.
type link struct {
	kind  mux.Type
	from  string
	found bool // from is valid
	near  net.Conn
	far   net.Conn
}

// NewProxy listens on a free loopback port and forwards to target.
func NewProxy(t testing.TB, target string) *Proxy {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{listener: l, target: target, conns: map[*link]bool{}}
	p.wg.Add(1)
	go p.accept()
	return p
}

// Addr returns the address to dial instead of the target.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

const maxSent = 4 << 20

// Sent reports whether the first maxSent bytes of a connection contain text, in either direction.
func (p *Proxy) Sent(text string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.sent, func(data *bytes.Buffer) bool { return bytes.Contains(data.Bytes(), []byte(text)) })
}

// Cut drops all data of the connections for whose type which returns true, in both directions,
// for existing and new ones, like a firewall that drops packets. The peers are not notified. A nil
// which cuts all connections.
func (p *Proxy) Cut(which func(kind mux.Type) bool) {
	p.Shape(func(d Direction) Condition { return Condition{Drop: which == nil || which(d.Kind)} })
}

// Shape sets the condition of existing and new connections, until the next call or Heal. It is called for each part of
// the data, so it can return random delays. It must not call the Proxy.
func (p *Proxy) Shape(condition func(Direction) Condition) {
	p.findSources()
	p.mu.Lock()
	p.shape = condition
	p.mu.Unlock()
	p.findSources() // of connections that have arrived in the meantime
}

// findSources finds the processes of all new connections. Those that arrive during one search share
// the next one, so that searches cannot pile up.
func (p *Proxy) findSources() {
	if p.sources == nil {
		return
	}
	p.finding.Lock()
	defer p.finding.Unlock()
	var links []*link
	var conns []net.Conn
	p.mu.Lock()
	for c := range p.conns {
		if !c.found {
			links, conns = append(links, c), append(conns, c.near)
		}
	}
	p.mu.Unlock()
	if len(links) == 0 {
		return
	}
	sources := p.sources(conns)
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, c := range links {
		c.from, c.found = sources[i], true
	}
}

// Heal lets new connections pass. Connections that were cut have lost data and are reset, as by a
// peer that has restarted.
func (p *Proxy) Heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		if p.condition(c, false).Drop || p.condition(c, true).Drop {
			c.close()
		}
	}
	p.shape = nil
}

// Close ends the proxy and all its connections.
func (p *Proxy) Close() {
	p.listener.Close()
	p.mu.Lock()
	for c := range p.conns {
		c.close()
	}
	p.mu.Unlock()
	p.wg.Wait()
}

// condition returns the condition of a direction. The caller holds p.mu.
func (p *Proxy) condition(c *link, back bool) Condition {
	if p.shape == nil {
		return Condition{}
	}
	return p.shape(Direction{Kind: c.kind, From: c.from, Return: back})
}

func (p *Proxy) conditionNow(c *link, back bool) Condition {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.condition(c, back)
}

func (p *Proxy) accept() {
	defer p.wg.Done()
	for {
		near, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.wg.Add(1)
		go p.serve(near)
	}
}

func (p *Proxy) serve(near net.Conn) {
	defer p.wg.Done()
	c := &link{near: near}
	p.mu.Lock()
	p.conns[c] = true
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		delete(p.conns, c)
		c.close()
		p.mu.Unlock()
	}()

	first, kind, err := readHello(near)
	if err != nil {
		return
	}
	p.mu.Lock()
	c.kind = kind
	shaped := p.shape != nil || p.distance != nil && kind.Controllers()
	p.mu.Unlock()
	if shaped {
		p.findSources()
	}
	for p.conditionNow(c, false).Drop || p.conditionNow(c, true).Drop { // as if a packet of the handshake was dropped: the dialer waits
		if !stillOpen(near) {
			return
		}
	}
	// Simulate three one-way trips: two for the TCP handshake, and one for the first data.
	time.Sleep(3 * p.conditionNow(c, false).Latency)
	far, err := net.DialTimeout("tcp", p.target, 3*time.Second)
	if err != nil {
		return
	}
	p.mu.Lock()
	c.far = far
	p.mu.Unlock()
	if _, err := far.Write(first); err != nil {
		return
	}
	var both sync.WaitGroup
	both.Add(2)
	go func() {
		defer both.Done()
		p.copy(c, near, far, false)
	}()
	go func() {
		defer both.Done()
		p.copy(c, far, near, true)
	}()
	both.Wait()
}

// stillOpen reports whether the connection is still open. It reads for up to 50 ms, in which a peer
// that waits for a response sends nothing.
func stillOpen(c net.Conn) bool {
	c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	defer c.SetReadDeadline(time.Time{})
	_, err := c.Read(make([]byte, 1))
	timeout, ok := err.(net.Error)
	return ok && timeout.Timeout()
}

func (p *Proxy) copy(c *link, from, to net.Conn, back bool) {
	buffer, sent := make([]byte, 64<<10), new(bytes.Buffer)
	if p.captures {
		p.mu.Lock()
		p.sent = append(p.sent, sent)
		p.mu.Unlock()
	}
	line := delayLine{to: to}
	for {
		n, err := from.Read(buffer)
		if p.captures {
			p.mu.Lock()
			sent.Write(buffer[:min(n, maxSent-sent.Len())])
			p.mu.Unlock()
		}
		now := p.conditionNow(c, back)
		time.Sleep(p.transit(c, back, now, n))
		if n > 0 && !now.Drop {
			if err := line.write(buffer[:n], now.Latency); err != nil {
				p.mu.Lock()
				c.close()
				p.mu.Unlock()
				return
			}
		}
		if err != nil {
			line.flush()
			if now.Drop { // a FIN is dropped like other packets
				return
			}
			if openStream, ok := to.(*net.TCPConn); ok && err == io.EOF {
				openStream.CloseWrite()
				return
			}
			p.mu.Lock()
			c.close()
			p.mu.Unlock()
			return
		}
	}
}

func (c *link) close() {
	c.near.Close()
	if c.far != nil {
		c.far.Close()
	}
}

// readHello reads the first TLS record of a connection, which names the type in plain text, or the
// first bytes of plain HTTP.
func readHello(c net.Conn) (first []byte, kind mux.Type, err error) {
	const header, handshake = 5, 22 // RFC 8446, section 5.1
	first = make([]byte, header)
	if _, err := io.ReadFull(c, first); err != nil || first[0] != handshake {
		return first, mux.API, err
	}
	first = append(first, make([]byte, binary.BigEndian.Uint16(first[3:]))...)
	_, err = io.ReadFull(c, first[header:])
	for _, kind := range []mux.Type{mux.Raft, mux.Agent, mux.Bytes, mux.Forward, mux.Probe, mux.Members, mux.ToLeader, mux.FromFollower, mux.Watch, mux.Services, mux.Calls} {
		if bytes.Contains(first, []byte(kind.String())) {
			return first, kind, err
		}
	}
	return first, mux.API, err
}
