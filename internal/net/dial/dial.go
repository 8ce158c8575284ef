package dial

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"rcd/internal/disk/durable"
	"rcd/internal/net/progress"
)

const (
	// knownAfter is how long a look-up may take before the last known addresses are used. A name server
	// on the same site needs a few milliseconds.
	knownAfter = 50 * time.Millisecond
	// lookupTimeout allows for two dead name servers and several search domains.
	lookupTimeout = time.Minute
	// nextAfter is when the next address of a name is tried too. A client tries the next controller
	// after twice this time.
	nextAfter = 100 * time.Millisecond
	// defaultTimeout allows for three lost packets.
	defaultTimeout = 10 * time.Second
)

// Dialer opens connections. Its zero value is usable, and it is safe for concurrent use.
type Dialer struct {
	// Timeout limits a connect, without the look-up; 0 means 10 s.
	Timeout time.Duration
	// File, unless it is "", keeps the known addresses for the next process. Its errors are ignored.
	File string

	// Tests replace the network with these.
	resolve func(ctx context.Context, host string) ([]string, error)
	connect func(ctx context.Context, network, address string) (net.Conn, error)

	setup sync.Once

	mu      sync.Mutex          // guards the fields below
	known   map[string][]string // by name
	running map[string]*lookup
	unsaved bool // known differs from File
	saving  bool
}

// lookup is one request to the resolver.
type lookup struct {
	begun time.Time
	done  chan struct{}
	err   error // valid when done is closed
}

func (d *Dialer) load() {
	if d.resolve == nil {
		d.resolve, d.connect = net.DefaultResolver.LookupHost, new(net.Dialer).DialContext
	}
	d.running = map[string]*lookup{}
	if text, err := os.ReadFile(d.File); err != nil || json.Unmarshal(text, &d.known) != nil || d.known == nil {
		d.known = map[string][]string{}
	}
}

// DialContext is net.Dialer.DialContext for TCP. It reports the end of the look-up as progress.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	d.setup.Do(d.load)
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	ips := []string{host}
	if _, err := netip.ParseAddr(host); err != nil && host != "" {
		ips, err = d.awaitAddresses(ctx, host)
		d.save()
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		progress.Report(ctx)
	}
	within, cancel := context.WithTimeout(ctx, cmp.Or(d.Timeout, defaultTimeout))
	defer cancel()
	conn, err := d.connectAny(within, network, ips, port)
	if err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		err = &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded} // package net may report a cancellation
	}
	return conn, err
}

// awaitAddresses returns at least one address of a name, or an error.
func (d *Dialer) awaitAddresses(ctx context.Context, host string) ([]string, error) {
	d.mu.Lock()
	l := d.running[host]
	if l == nil {
		l = &lookup{begun: time.Now(), done: make(chan struct{})}
		d.running[host] = l
		go d.run(l, host) // nothing waits for it: it only changes memory, and ends by lookupTimeout
	}
	var late <-chan time.Time
	if len(d.known[host]) > 0 {
		late = time.After(knownAfter - time.Since(l.begun))
	}
	d.mu.Unlock()
	err := error(&net.DNSError{Name: host, Err: "no response from the name servers", IsTimeout: true})
	select {
	case <-l.done:
		err = cmp.Or(l.err, err)
	case <-late:
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if ips := d.known[host]; len(ips) > 0 {
		return ips, nil
	}
	return nil, err
}

func (d *Dialer) run(l *lookup, host string) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ips, err := d.resolve(ctx, host)
	d.mu.Lock()
	defer d.mu.Unlock()
	before := slices.Sorted(slices.Values(d.known[host]))
	if err == nil {
		d.known[host] = ips
	} else if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		delete(d.known, host) // another machine may have the address now
	}
	d.unsaved = d.unsaved || !slices.Equal(before, slices.Sorted(slices.Values(d.known[host])))
	delete(d.running, host)
	l.err = err
	close(l.done)
}

// save writes File if an address has changed. Only one caller waits for the disk.
func (d *Dialer) save() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.File != "" && d.unsaved && !d.saving {
		text, _ := json.Marshal(d.known) // strings cannot fail
		d.unsaved, d.saving = false, true
		d.mu.Unlock()
		_ = os.MkdirAll(filepath.Dir(d.File), 0o700)
		_ = durable.WriteFile(d.File, text, 0o600)
		d.mu.Lock()
		d.saving = false
	}
}

// connectAny returns the first connection to one of the addresses, or the error of the first address.
func (d *Dialer) connectAny(ctx context.Context, network string, ips []string, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var attempts sync.WaitGroup
	won, errs := make(chan net.Conn, 1), make([]error, len(ips))
	for i, ip := range ips {
		ended := make(chan struct{})
		attempts.Go(func() {
			defer close(ended)
			var conn net.Conn
			if conn, errs[i] = d.connect(ctx, network, net.JoinHostPort(ip, port)); errs[i] != nil {
				return
			}
			select {
			case won <- conn:
				cancel()
			default:
				_ = conn.Close()
			}
		})
		select {
		case <-ended:
		case <-time.After(nextAfter):
		}
		if ctx.Err() != nil {
			break
		}
	}
	attempts.Wait()
	if len(won) == 0 {
		return nil, errs[0]
	}
	return <-won, nil
}
