package e2e

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"rcd/relay"
	"rcd/wire"
)

// lateAttach is a proxy that delivers a client's attach request a second time, as happens when the
// client gives up on a slow controller and that controller forwards the request later.
type lateAttach struct {
	t      *testing.T
	target *url.URL
	due    func(wire.Frame) bool // selects the host's frame before which the duplicate arrives

	passNext   atomic.Bool // lets the retry succeed
	duplicates atomic.Int32
}

func isInputAck(f wire.Frame) bool { return f.Type == wire.FrameAck && f.Stream == wire.StreamStdin }

func (p *lateAttach) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Get("take_over") != "true" || p.passNext.Swap(false) {
		httputil.NewSingleHostReverseProxy(p.target).ServeHTTP(w, r)
		return
	}
	host, err := p.attach(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	var input sync.WaitGroup
	defer input.Wait()
	defer func() { _ = host.Close() }()
	client, err := relay.Upgrade(w, r)
	if err != nil {
		return
	}
	defer func() { _ = client.Close() }()
	input.Go(func() {
		_, _ = io.Copy(host, client)
		_ = host.Close()
	})
	duplicate := sync.OnceFunc(func() { p.duplicate(r) })
	for {
		frame, err := wire.ReadFrame(host, nil)
		if err != nil {
			return
		}
		if p.due(frame) {
			duplicate()
		}
		if wire.WriteFrame(client, frame) != nil {
			return
		}
	}
}

func (p *lateAttach) attach(r *http.Request) (net.Conn, error) {
	out := r.Clone(p.t.Context())
	out.URL, out.Host, out.RequestURI = p.target.ResolveReference(r.URL), "", ""
	conn, _, err := relay.DialUpgrade(p.t.Context(), out, new(net.Dialer).DialContext)
	return conn, err
}

// duplicate returns when the host has given the input to a copy of the request.
func (p *lateAttach) duplicate(r *http.Request) {
	conn, err := p.attach(r)
	if err != nil {
		p.t.Error(err)
		return
	}
	defer func() { _ = conn.Close() }()
	p.passNext.Store(true)
	p.duplicates.Add(1)
	for {
		if frame, err := wire.ReadFrame(conn, nil); err != nil || isInputAck(frame) {
			return
		}
	}
}

func TestCopiesResumeAfterTheirOwnAttachRequestArrivesLate(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	target, err := url.Parse(c.Nodes[0].URL)
	if err != nil {
		t.Fatal(err)
	}
	// The model exceeds all buffers on its way. The save lacks it, so falling back to that cannot succeed.
	script := "touch stored; " + bin.RC + " save; mkdir out; head -c 40000000 /dev/urandom >part; mv part out/model; exec sleep 1000"
	project := dirWith(t, "input", "")
	id := c.submit("run", "-n", "--detach", "--sync", project, "--results", "stored", "--", "sh", "-c", script)
	c.waitStored(false, id)
	onHost := c.Hosts[0].Path(c.job(id).Directory)
	var want []byte
	c.Eventually("the model", func() (err error) {
		want, err = os.ReadFile(onHost + "/out/model")
		return err
	})
	for when, due := range map[string]func(wire.Frame) bool{
		"start":  isInputAck,
		"midway": func(f wire.Frame) bool { return f.Offset > 2<<20 },
	} {
		local := t.TempDir()
		for name, command := range map[string]struct {
			args []string
			dir  string // where the model must arrive
		}{
			"fetch":     {[]string{"fetch", id, "out"}, project + "/out"},
			"from job":  {[]string{"cp", id + ":out", local + "/a"}, local + "/a"},
			"from host": {[]string{"cp", "box:" + c.job(id).Directory + "/out", local + "/b"}, local + "/b"},
			"upload":    {[]string{"cp", onHost + "/out/", id + ":sent"}, onHost + "/sent"},
		} {
			t.Run(when+"/"+name, func(t *testing.T) {
				proxy := &lateAttach{t: t, target: target, due: due}
				server := httptest.NewServer(proxy)
				defer server.Close()
				d := &desk{Cluster: c, t: t, dir: project, env: []string{"RC_CONTROLLER=" + server.URL}}
				d.rc(0, "", command.args...)
				if got, err := os.ReadFile(filepath.Join(command.dir, "model")); !bytes.Equal(got, want) {
					t.Errorf("got %d bytes (%v), want the model", len(got), err)
				}
				if proxy.duplicates.Load() == 0 {
					t.Error("no request was duplicated")
				}
				if err := os.RemoveAll(command.dir); err != nil {
					t.Fatal(err)
				}
			})
		}
	}
}
