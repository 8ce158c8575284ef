package bubble

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	"rcd/fsm/command"
	"rcd/jepsen/rig"
	"rcd/wire"
)

// served is a fleet with the service "m" of ann on box:gpu0.
type served struct {
	*fleet
	ann      string // token
	http     *http.Transport
	program  *http.ServeMux
	received atomic.Int64 // requests
	dials    atomic.Int64
}

// seen is the response of the program to /echo/.
type seen struct {
	URI, Host, Body string
	Header          http.Header
}

func withService(t *testing.T, o client.ServiceOptions, scenario func(t *testing.T, s *served)) {
	inFleet(t, func(t *testing.T, f *fleet) {
		s := &served{fleet: f, ann: f.join("client", "ann"), program: http.NewServeMux()}
		s.http = &http.Transport{DialContext: f.net.Dialer("desk"), DisableKeepAlives: true} // so it repeats no request
		s.program.HandleFunc("/ticks", func(w http.ResponseWriter, r *http.Request) {
			for r.Context().Err() == nil {
				_, _ = io.WriteString(w, "tick\n")
				_ = http.NewResponseController(w).Flush()
				time.Sleep(5 * time.Second)
			}
		})
		s.program.HandleFunc("/hang", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		l, err := f.net.Listen("program:80")
		must(t, err)
		server := &http.Server{Handler: http.HandlerFunc(s.serveProgram)}
		go func() { _ = server.Serve(l) }()
		t.Cleanup(func() { _ = server.Close() })
		_, err = f.client("c1", s.ann).SetService(t.Context(), "m", client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"serve"}, Submitter: "ann"}, o)
		must(t, err)
		f.box.Serve(s.dial)
		s.await("ready")
		scenario(t, s)
		polling.True(t, "end of all requests on the host", func() bool { return f.box.OpenRequests() == 0 })
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *served) dial(ctx context.Context) (net.Conn, error) {
	s.dials.Add(1)
	return s.net.Dialer("program")(ctx, "tcp", "program:80")
}

func (s *served) serveProgram(w http.ResponseWriter, r *http.Request) {
	s.received.Add(1)
	if !strings.HasPrefix(r.URL.Path, "/echo") {
		s.program.ServeHTTP(w, r)
		return
	}
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Set-Cookie", "session=1")
	w.Header().Set(wire.ServiceErrorHeader, "of the program")
	w.Header().Set("Location", "http://localhost/next?a=b")
	_ = json.NewEncoder(w).Encode(seen{URI: r.RequestURI, Host: r.Host, Body: string(body), Header: r.Header})
}

func (s *served) await(state string) {
	s.t.Helper()
	polling.True(s.t, "a service that is "+state, func() bool {
		service, err := s.rc.Service(s.t.Context(), "m")
		return err == nil && service.State == state
	})
}

// ways returns the leader and a follower.
func (s *served) ways() []*rig.Node { return []*rig.Node{s.leader(), s.others(s.leader())[0]} }

// open sends a request with a token and pairs of headers.
func (s *served) open(n *rig.Node, token, method, path string, body io.Reader, headers ...string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+n.ID+":8080/s/"+path, body)
	if err != nil {
		return nil, err
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header[headers[i]] = append(r.Header[headers[i]], headers[i+1])
	}
	return s.http.RoundTrip(r)
}

// answer is a complete response. Its status is 0 after an error, which is then its body.
type answer struct {
	status int
	header http.Header
	body   string
}

func whole(response *http.Response, err error) answer {
	if err != nil {
		return answer{body: err.Error()}
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return answer{body: err.Error()}
	}
	return answer{response.StatusCode, response.Header, string(body)}
}

func (s *served) get(n *rig.Node, token, path string, headers ...string) answer {
	return whole(s.open(n, token, http.MethodGet, path, nil, headers...))
}

func (a answer) seen(t *testing.T) (got seen) {
	t.Helper()
	if a.status != http.StatusOK || json.Unmarshal([]byte(a.body), &got) != nil {
		t.Fatalf("want the response of the program, got %v", a)
	}
	return got
}

// refused checks that a response is an error of rc.
func (a answer) refused(t *testing.T, status int, code, text string) {
	t.Helper()
	if a.status != status || a.header.Get(wire.ServiceErrorHeader) != code || !strings.Contains(a.body, text) {
		t.Errorf("want %d %s with %q, got %v", status, code, text, a)
	}
}

func TestOnlyPermittedTokensCallAServiceAndNoCredentialReachesIt(t *testing.T) {
	withService(t, client.ServiceOptions{Share: []string{"bob", "app"}}, func(t *testing.T, s *served) {
		bob, app, eve, agent := s.join("viewer", "bob"), s.join("caller", "app"), s.join("client", "eve"), s.join("agent", "bob")
		for _, n := range s.ways() {
			before := s.received.Load()
			s.get(n, "", "m/echo", "Cookie", "rc_token="+s.ann).refused(t, 401, wire.CodeUnauthorized, "")
			s.get(n, "", "m/echo?token="+s.ann).refused(t, 401, wire.CodeUnauthorized, "")
			s.get(n, s.ann, "m/echo", wire.ForwardTokenHeader, eve).refused(t, 403, wire.CodeForbidden, "eve")
			s.get(n, eve, "m/echo").refused(t, 403, wire.CodeForbidden, "--share eve")
			s.get(n, agent, "m/echo").refused(t, 403, wire.CodeForbidden, "role")
			s.get(n, rig.AdminToken, "m/echo").refused(t, 403, wire.CodeForbidden, "RC_TOKENS")
			s.get(n, s.ann, "other/echo").refused(t, 404, wire.CodeNotFound, "other")
			if s.received.Load() != before {
				t.Error("the program has received a refused request")
			}

			for name, token := range map[string]string{"ann": s.ann, "bob": bob, "app": app} {
				a := s.get(n, token, "m/echo//a%2Fb/../c?x=1;y", wire.CallerHeader, "root", "Rc_caller", "root", "Connection", wire.CallerHeader,
					"Cookie", "rc_token="+token, "X-Api-Key", token, "X-Forwarded-For", "forged")
				got := a.seen(t)
				if got.URI != "/echo//a%2Fb/../c?x=1;y" || got.Host != "localhost:80" || got.Header.Get(wire.CallerHeader) != name {
					t.Errorf("request of %s: %+v", name, got)
				}
				if strings.Contains(a.body, token) || strings.Contains(a.body, "root") || strings.Contains(a.body, "forged") {
					t.Errorf("the program has received a token or a forged header: %+v", got)
				}
				for header, want := range map[string]string{
					"Set-Cookie": "", wire.ServiceErrorHeader: "", "Content-Security-Policy": "sandbox", "Location": "/s/m/next?a=b",
				} {
					if a.header.Get(header) != want {
						t.Errorf("%s is %q, want %q", header, a.header.Get(header), want)
					}
				}
			}

			a := s.get(n, "of-jupyter", "m/echo", wire.ForwardTokenHeader, bob, wire.ForwardHostHeader, "127.0.0.1:8888",
				"Cookie", "a=1; rc_token="+bob+"; b=2", "Origin", "http://127.0.0.1:8888")
			got := a.seen(t)
			if h := got.Header; got.Host != "127.0.0.1:8888" || h.Get("Authorization") != "Bearer of-jupyter" || h.Get("Cookie") != "a=1; b=2" || h.Get("Origin") == "" {
				t.Errorf("forwarded request: %+v", got)
			}
			if strings.Contains(a.body, bob) || a.header.Get("Set-Cookie") == "" || a.header.Get("Content-Security-Policy") != "" {
				t.Errorf("forwarded response: %+v", a)
			}
		}

		stream, err := s.open(s.ways()[1], app, http.MethodGet, "m/ticks", nil)
		must(t, err)
		must(t, s.rc.RevokeToken(t.Context(), "app"))
		if a := whole(stream, nil); a.status != 0 {
			t.Errorf("the stream of a revoked token has ended as if it was complete: %v", a)
		}
	})
}

func TestCallsHaveNoLimitOfSizeOrTime(t *testing.T) {
	withService(t, client.ServiceOptions{}, func(t *testing.T, s *served) {
		s.program.HandleFunc("/upgrade", func(w http.ResponseWriter, _ *http.Request) {
			conn, buffered, _ := http.NewResponseController(w).Hijack()
			_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello\n")
			_, _ = io.Copy(conn, buffered)
			_ = conn.Close()
		})
		s.program.HandleFunc("/slow", func(http.ResponseWriter, *http.Request) { time.Sleep(3 * time.Minute) })
		s.program.HandleFunc("/early", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusRequestEntityTooLarge) })
		large := strings.Repeat("0123456789", 200_000)
		var long sync.WaitGroup
		for _, n := range s.ways() {
			for name, body := range map[string]io.Reader{"with a length": strings.NewReader(large), "in chunks": bufio.NewReader(strings.NewReader(large))} {
				if got := whole(s.open(n, s.ann, http.MethodPost, "m/echo", body)).seen(t); got.Body != large {
					t.Errorf("a body %s has arrived with %d of %d bytes", name, len(got.Body), len(large))
				}
			}
			endless, more := io.Pipe()
			go func() { _, _ = more.Write(make([]byte, 300<<10)) }()
			if a := whole(s.open(n, s.ann, http.MethodPost, "m/early", endless)); a.status != http.StatusRequestEntityTooLarge {
				t.Errorf("response before the end of the request: %v", a)
			}
			must(t, more.Close())

			time.Sleep(2 * time.Second)
			before := s.dials.Load()
			for range 5 {
				whole(s.open(n, s.ann, http.MethodPost, "m/echo", strings.NewReader("small"))).seen(t)
				time.Sleep(100 * time.Millisecond)
			}
			if dials := s.dials.Load() - before; dials != 1 {
				t.Errorf("five requests in a row have used %d connections to the program", dials)
			}
		}
		for _, n := range s.ways() {
			long.Go(func() {
				if a := s.get(n, s.ann, "m/slow"); a.status != http.StatusOK {
					t.Errorf("slow response: %v", a)
				}
			})
			socket, err := s.open(n, s.ann, http.MethodGet, "m/upgrade", nil, "Connection", "Upgrade", "Upgrade", "websocket")
			must(t, err)
			stream, err := s.open(n, s.ann, http.MethodGet, "m/ticks", nil)
			must(t, err)
			long.Go(func() {
				defer func() { _, _ = socket.Body.Close(), stream.Body.Close() }()
				_, err := io.ReadFull(stream.Body, make([]byte, 36*len("tick\n")))
				if conn, ok := socket.Body.(io.Writer); ok && err == nil {
					_, err = io.WriteString(conn, "again\n")
				}
				got := make([]byte, len("hello\nagain\n"))
				if err == nil {
					_, err = io.ReadFull(socket.Body, got)
				}
				if err != nil || !bytes.Equal(got, []byte("hello\nagain\n")) {
					t.Errorf("after three minutes, the socket has %q; error: %v", got, err)
				}
			})
		}
		long.Wait()
	})
}

func TestARequestThatWasSentIsNeverRepeated(t *testing.T) {
	withService(t, client.ServiceOptions{}, func(t *testing.T, s *served) {
		s.program.HandleFunc("/drop", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		s.program.HandleFunc("/old", func(w http.ResponseWriter, r *http.Request) { // only the close ends its body
			conn, _, _ := http.NewResponseController(w).Hijack()
			_, _ = io.WriteString(conn, "HTTP/1.0 200 OK\r\n\r\npart")
			if r.URL.RawQuery == "wait" {
				_, _ = io.Copy(io.Discard, conn)
			}
			_ = conn.Close()
		})
		for _, n := range s.ways() {
			if a := s.get(n, s.ann, "m/old"); a.body != "part" {
				t.Errorf("response without a length: %v", a)
			}
			s.get(n, s.ann, "m/echo").seen(t) // an http.Transport repeats a GET on a connection that it has used
			before := s.received.Load()
			s.get(n, s.ann, "m/drop").refused(t, 502, wire.CodeRequestCut, "")
			if times := s.received.Load() - before; times != 1 {
				t.Errorf("the program has received the request %d times", times)
			}
		}

		leader, follower := s.ways()[0], s.ways()[1]
		before, hung := s.received.Load(), make(chan answer)
		go func() { hung <- s.get(follower, s.ann, "m/hang") }()
		stream, err := s.open(follower, s.ann, http.MethodGet, "m/old?wait", nil)
		must(t, err)
		polling.True(t, "two open requests", func() bool { return s.received.Load() == before+2 })
		for _, other := range []string{"box", follower.ID, s.others(leader)[1].ID} {
			s.net.Cut(leader.ID, other)
		}
		(<-hung).refused(t, 502, wire.CodeRequestCut, "")
		if a := whole(stream, nil); a.status != 0 {
			t.Errorf("a response that was cut looks complete: %v", a)
		}
		s.get(follower, s.ann, "m/echo").seen(t)
		if times := s.received.Load() - before; times != 3 {
			t.Errorf("the program has received %d requests, want 3", times)
		}
		s.get(leader, s.ann, "m/echo").refused(t, 503, wire.CodeNoLeader, "")
		s.net.Heal(leader.ID)
		scrape, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+follower.ID+":8080/metrics", nil)
		must(t, err)
		scrape.Header.Set("Authorization", "Bearer "+rig.AdminToken)
		metrics := whole(s.http.RoundTrip(scrape)).body
		for _, want := range []string{`_total{result="served",service="m"} 3`, `_total{result="cut",service="m"} 3`, `_open{service="m"} 0`} {
			if !strings.Contains(metrics, "rc_service_requests"+want+"\n") {
				t.Errorf("the metrics of the follower lack %s", want)
			}
		}

		s.onlyReaches(s.others(s.leader())[0].ID)
		polling.True(t, "connection through a follower", func() bool { return s.through() != "" })
		s.get(follower, s.ann, "m/echo").seen(t)

		before = s.received.Load()
		go func() { hung <- s.get(s.leader(), s.ann, "m/hang") }()
		polling.True(t, "an open request", func() bool { return s.received.Load() > before })
		s.net.Kill("box")
		s.net.Heal("box")
		time.Sleep(20 * time.Second)
		if times := s.received.Load() - before; times != 1 {
			t.Fatalf("after the host has lost its connections, the program has received the request %d times", times)
		}
		(<-hung).refused(t, 502, wire.CodeRequestCut, "")
	})
}

func TestARequestWakesAServiceAndWaitsForTwoMinutes(t *testing.T) {
	withService(t, client.ServiceOptions{YieldAfter: 10 * time.Second, Ready: "/echo/health"}, func(t *testing.T, s *served) {
		job, err := s.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"train"}, Submitter: "bob", MaxRuntime: 4 * time.Minute})
		must(t, err)
		polling.True(t, "sleep in spite of probes", func() bool {
			if service, err := s.rc.Service(t.Context(), "m"); err != nil || service.State != "ready" {
				return err == nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://c1:8080/s/m/echo/health", nil)
			r.Header.Set("Authorization", "Bearer "+s.ann)
			whole(s.http.RoundTrip(r))
			time.Sleep(3 * time.Second)
			return false
		})
		polling.True(t, "start of the queued job", func() bool { return s.device("box:gpu0").Device.State == "busy" && len(s.box.Running()) == 1 })
		s.await("sleeping")

		all := func(check func(answer)) {
			var requests sync.WaitGroup
			for i := range 12 {
				requests.Go(func() {
					check(whole(s.open(s.nodes[i%3], s.ann, http.MethodPost, "m/echo", strings.NewReader("prompt"))))
				})
			}
			requests.Wait()
		}
		began, before := time.Now(), s.received.Load()
		all(func(a answer) {
			a.refused(t, 503, wire.CodeServiceUnavailable, "expected to start within")
			if waited := time.Since(began).Round(time.Second); waited != 2*time.Minute || len(a.header.Get("Retry-After")) != 3 {
				t.Errorf("after %v: Retry-After is %q, want 2 min and about 120", waited, a.header.Get("Retry-After"))
			}
		})
		page, err := s.leader().Controller.RaftLog(0, 1000)
		must(t, err)
		wake, err := command.Encode(command.Request{}, &command.ServiceWake{Name: "m"})
		must(t, err)
		wakes := 0
		for _, e := range page.Entries {
			wakes += bytes.Count(e.Data, wake)
		}
		if wakes != 1 {
			t.Errorf("%d commands have woken the service", wakes)
		}

		// The requests wait for the devices, for the program and for the next leader.
		s.box.Serve(nil)
		leader := s.leader()
		go func() {
			time.Sleep(5 * time.Second)
			_ = s.rc.Kill(t.Context(), job.ID, "bob")
			time.Sleep(10 * time.Second)
			_, _ = leader.Controller.TransferLeadership(t.Context(), s.others(leader)[0].ID)
			time.Sleep(10 * time.Second)
			s.box.Serve(s.dial)
		}()
		all(func(a answer) {
			if a.status != http.StatusOK || !strings.Contains(a.body, "prompt") {
				t.Errorf("after the start: %v", a)
			}
		})
		if times := s.received.Load() - before; times != 12 || s.leader() == leader {
			t.Errorf("the program has received %d requests, want 12; the leader was %s and is %s", times, leader.ID, s.leader().ID)
		}

		_, err = s.rc.StopService(t.Context(), "m", "root")
		must(t, err)
		began = time.Now()
		all(func(a answer) {
			a.refused(t, 503, wire.CodeServiceUnavailable, "rc service start m")
			if time.Since(began) > time.Second || a.header.Get("Retry-After") != "" {
				t.Errorf("a stopped service after %v: %v", time.Since(began), a)
			}
		})
	})
}

func TestOneCallerCannotUseAllOpenRequests(t *testing.T) {
	withService(t, client.ServiceOptions{Share: []string{"all"}}, func(t *testing.T, s *served) {
		var open []*http.Response
		for {
			stream, err := s.open(s.nodes[len(open)%3], s.ann, http.MethodGet, "m/ticks", nil)
			if err != nil || stream.StatusCode != http.StatusOK {
				whole(stream, err).refused(t, 503, wire.CodeOverloaded, "too many")
				break
			}
			if open = append(open, stream); len(open) > 4096 {
				t.Error("more than 4,096 requests are open")
				break
			}
		}
		for _, n := range s.nodes {
			s.get(n, rig.AdminToken, "m/echo").seen(t)
		}
		for _, stream := range open {
			must(t, stream.Body.Close())
		}
		polling.True(t, "room for ann", func() bool { return s.get(s.nodes[0], s.ann, "m/echo").status == http.StatusOK })
	})
}
