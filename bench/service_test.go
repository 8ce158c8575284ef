package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"rcd/internal/net/pki"
	"rcd/internal/testing/tiers"
	"rcd/jepsen/addr"
	"rcd/jepsen/e2e"
)

var (
	serviceRounds   = flag.Int("bench.service", 0, "how often to measure requests for a service; 0 measures nothing")
	serviceStreams  = flag.Duration("bench.streams", 10*time.Second, "for how long to read 1,000 streams of a service")
	serviceProfiles = flag.String("bench.profile", "", "directory for CPU profiles of requests for a service (needs perf)")
	servicePort     = flag.Int("bench.port", 0, "serve the program of the service on this port")
)

const (
	openStreams = 1000
	// eventEvery is the interval of the events of a stream, as of the tokens of a model.
	eventEvery = 100 * time.Millisecond
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *servicePort != 0 {
		log.Fatal(serveProgram())
	}
	hideInheritedFiles()
	os.Exit(tiers.Run(m))
}

// serveProgram is the server behind rc and nginx. It does almost nothing, so that their cost shows.
func serveProgram() error {
	small, block := bytes.Repeat([]byte("x"), 256), make([]byte, 100_000)
	routes := http.NewServeMux()
	routes.HandleFunc("/small", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(small) })
	routes.HandleFunc("/port", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, *servicePort) })
	routes.HandleFunc("/large", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(outputBytes))
		for range outputBytes / len(block) {
			_, _ = w.Write(block)
		}
	})
	routes.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for ; r.Context().Err() == nil; time.Sleep(eventEvery) {
			_, _ = fmt.Fprintln(w, time.Now().UnixNano())
			_ = http.NewResponseController(w).Flush()
		}
	})
	return http.ListenAndServe(fmt.Sprintf("127.0.0.1:%d", *servicePort), routes)
}

// front is a server with TLS before the program.
type front struct {
	name, addr, prefix string
	tls                *tls.Config
}

// caller is one connection to a front. An http.Client would need more CPU time than nginx.
type caller struct {
	net.Conn
	in      *bufio.Reader
	request []byte
}

func (f front) dial(t *testing.T, path string) *caller {
	conn, err := tls.Dial("tcp", f.addr, f.tls)
	if err != nil {
		t.Fatal(err)
	}
	request := fmt.Appendf(nil, "GET %s%s HTTP/1.1\r\nHost: bench\r\nAuthorization: Bearer %s\r\n\r\n", f.prefix, path, e2e.AdminToken)
	return &caller{conn, bufio.NewReader(conn), request}
}

// open sends the request, and returns the body of its response.
func (c *caller) open() (io.Reader, error) {
	if _, err := c.Write(c.request); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		text, err := io.ReadAll(response.Body)
		return nil, errors.Join(fmt.Errorf("%s: %s", response.Status, text), err)
	}
	return response.Body, nil
}

// call copies the response to a request.
func (c *caller) call(to io.Writer) error {
	body, err := c.open()
	if err == nil {
		_, err = io.Copy(to, body)
	}
	return err
}

func (c *caller) close() { _ = c.Close() }

// firstByte returns the median time of a request in ms. Its response arrives in one piece. The pause lets the processes fall asleep.
func (f front) firstByte(t *testing.T) float64 {
	c := f.dial(t, "/small")
	defer c.close()
	var all []float64
	for range 2 * commitsEach {
		time.Sleep(time.Millisecond)
		begun := time.Now()
		if err := c.call(io.Discard); err != nil {
			t.Fatal(err)
		}
		all = append(all, ms(time.Since(begun)))
	}
	return median(all)
}

// requests returns the requests per second of 64 connections.
func (f front) requests(t *testing.T) float64 {
	idle := make(chan *caller, clients)
	for range clients {
		c := f.dial(t, "/small")
		defer c.close()
		idle <- c
	}
	failed := sync.OnceFunc(func() { t.Errorf("a request through %s has failed", f.name) })
	return throughput(func() {
		c := <-idle
		if c.call(io.Discard) != nil {
			failed()
		}
		idle <- c
	})
}

// download returns the rate of one response in MB/s.
func (f front) download(t *testing.T) float64 {
	c := f.dial(t, "/large")
	defer c.close()
	body, err := c.open()
	if err != nil {
		t.Fatal(err)
	}
	return rate(t, body, outputBytes)
}

// streams reads openStreams streams, calls during when all are open, and returns the delays of their events.
func (f front) streams(t *testing.T, during func()) (delays figures) {
	var (
		readers sync.WaitGroup
		mu      sync.Mutex
		counts  atomic.Bool
		closing atomic.Bool
		all     []*caller
	)
	for range openStreams {
		c := f.dial(t, "/events")
		all = append(all, c)
		body, err := c.open()
		if err != nil {
			t.Fatal(err)
		}
		readers.Go(func() {
			lines := bufio.NewScanner(body)
			for lines.Scan() {
				if sent, err := strconv.ParseInt(lines.Text(), 10, 64); err == nil && counts.Load() {
					mu.Lock()
					delays = append(delays, time.Since(time.Unix(0, sent)))
					mu.Unlock()
				}
			}
			if !closing.Load() {
				t.Errorf("a stream through %s has ended: %v", f.name, lines.Err())
			}
		})
	}
	counts.Store(true)
	during()
	counts.Store(false)
	closing.Store(true)
	for _, c := range all {
		c.close()
	}
	readers.Wait()
	return delays
}

// nginxBefore starts nginx with a worker for each core. It keeps its connections to the program, and logs no requests.
func nginxBefore(t *testing.T, c *e2e.Cluster, port string) front {
	dir, at := t.TempDir(), addr.Local(t, 1)[0]
	example := httptest.NewTLSServer(nil)
	defer example.Close()
	key, err := x509.MarshalPKCS8PrivateKey(example.TLS.Certificates[0].PrivateKey)
	config := fmt.Sprintf(`daemon off; pid pid; error_log stderr; worker_processes %d; worker_rlimit_nofile 8192;
events { worker_connections 4096; }
http {
	access_log off; keepalive_requests 10000000;
	client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
	upstream program { server 127.0.0.1:%s; keepalive %d; keepalive_requests 10000000; }
	server {
		listen %s ssl; ssl_protocols TLSv1.3; ssl_certificate both.pem; ssl_certificate_key both.pem;
		location / { proxy_pass http://program; proxy_http_version 1.1; proxy_set_header Connection ""; proxy_buffering off; proxy_buffer_size 32k; proxy_buffers 8 32k; }
	}
}`, runtime.NumCPU(), port, clients, at)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: example.Certificate().Raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	cmd := exec.Command("nginx", "-e", "stderr", "-p", dir, "-c", "nginx.conf")
	cmd.Stderr = os.Stderr
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, "both.pem"), both, 0o600), os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600), cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Signal(syscall.SIGTERM), cmd.Wait() })
	roots := x509.NewCertPool()
	roots.AddCert(example.Certificate())
	c.Eventually("nginx", func() error {
		conn, err := net.Dial("tcp", at)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return front{name: "nginx", addr: at, tls: &tls.Config{RootCAs: roots}}
}

// TestRequestsForAService measures the leader and a follower beside nginx, before the same process.
func TestRequestsForAService(t *testing.T) {
	if *serviceRounds == 0 {
		t.Skip("measures only with -bench.service 5")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1, OneFileSystem: true})
	program, err := os.Executable()
	authority, invalid := pki.NewAuthority(c.Key)
	if err := errors.Join(err, invalid); err != nil {
		t.Fatal(err)
	}
	c.MustRC("service", "set", "bench", "-d", "box:gpu0", "--share", "all", "--", program, "-bench.port={port}")
	leader, follower := c.Leader(), c.Nodes[0]
	if follower == leader {
		follower = c.Nodes[1]
	}
	fronts := []front{{}, {"leader", leader.Addr, "/s/bench", authority.Pin().Config()}, {"follower", follower.Addr, "/s/bench", authority.Pin().Config()}}
	var port strings.Builder
	first := fronts[1].dial(t, "/port")
	if err := errors.Join(first.call(&port), first.Close()); err != nil {
		t.Fatal(err)
	}
	fronts[0] = nginxBefore(t, c, port.String())
	term := c.Term()
	options.profile = *serviceProfiles

	fmt.Printf("%s; %s\n", machine(t), time.Now().Format(time.DateOnly))
	var table strings.Builder
	table.WriteString("figure\tnginx\tleader\tfollower\n")
	for _, row := range []struct {
		figure
		of func(front, *testing.T) float64
	}{
		{figure{name: "first byte", unit: "ms"}, front.firstByte},
		{figure{name: "64 connections", unit: "/s"}, front.requests},
		{figure{name: "100 MB", unit: "MB/s"}, front.download},
	} {
		values, ratios := make([][]float64, len(fronts)), make([][]float64, len(fronts))
		for round := range *serviceRounds {
			for i, f := range fronts {
				values[i] = append(values[i], row.of(f, t))
				ratios[i] = append(ratios[i], values[i][round]/values[0][round])
			}
		}
		table.WriteString(row.name)
		for i := range fronts {
			fmt.Fprintf(&table, "\t%s (%.2f)", row.format(median(values[i])), median(ratios[i]))
		}
		table.WriteString("\n")
		t.Logf("%s: %.4g", row.name, values)
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	if _, err := io.WriteString(out, table.String()); errors.Join(err, out.Flush()) != nil {
		t.Error("cannot print the table")
	}
	if options.profile != "" {
		profile(t, leader, "service-leader", func() float64 {
			return profile(t, &e2e.Node{Proc: c.Agent}, "service-agent", func() float64 { return fronts[1].requests(t) })
		})
	}
	for _, f := range fronts {
		if *serviceStreams == 0 {
			break
		}
		var commands figures
		var before, after usage
		delays := f.streams(t, func() {
			before = usageOf(t, pidOf(t, leader.DataDir))
			for begun := time.Now(); time.Since(begun) < *serviceStreams; time.Sleep(eventEvery) {
				sent := time.Now()
				c.MustRC("run", "--detach", "-d", "box:gpu0", "--", "true")
				commands = append(commands, time.Since(sent))
			}
			after = usageOf(t, pidOf(t, leader.DataDir))
		})
		fmt.Printf("%d streams through %s: delay of events: %s; rc run --detach: %s; leader: %.0f %% of a core, %d MiB\n",
			openStreams, f.name, delays, commands, 100*(after.cpu-before.cpu).Seconds()/serviceStreams.Seconds(), after.rss/1024)
	}
	if now := c.Term(); now != term {
		t.Errorf("there was an election: the term was %d and is %d", term, now)
	}
}
