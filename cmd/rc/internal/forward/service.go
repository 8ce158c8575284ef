package forward

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/clock"
	"rcd/internal/net/httpstream"
	"rcd/internal/text/oldtext"
	"rcd/model"
	"rcd/wire"
)

const (
	// reloadSeconds is the time after which a browser requests a page again that was not available.
	reloadSeconds = "5"
	// maxRefusal limits the body of an error of a controller, in bytes.
	maxRefusal = 64 << 10
	// followPause is the least time between two reads of the state of a service, in a busy cluster.
	followPause = time.Second
)

// Callable returns a service, or why its requests would be refused. It returns nil for a role that cannot read
// services. A request would be a better test, but it would wake the service.
func Callable(ctx context.Context, c *client.Client, name string) (*wire.Service, error) {
	s, err := c.Service(ctx, name)
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Status == http.StatusForbidden {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	who, err := c.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	// For a token without a name, only the controller can decide.
	admitted := append([]string{"", s.Owner}, s.Share...)
	if !slices.Contains(admitted, who.Name) && !slices.Contains(s.Share, model.ShareAll) {
		return nil, failure.Forbidden(fmt.Sprintf("service %q is not shared with %q; ask its owner %q to add you to --share", name, who.Name, s.Owner))
	}
	return s, nil
}

// Service serves a service at "/". It checks no credentials.
type Service struct {
	Name      string
	Transport http.RoundTripper
	Filter    func(http.Header)                // changes the header of each response of the program
	Logf      func(format string, args ...any) // prints a problem or a change

	mu   sync.Mutex
	last string // the last problem that was printed, "" after a response of the program
}

func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).EnableFullDuplex() // without it, the response waits for the whole request
	(&httputil.ReverseProxy{
		Rewrite:        func(r *httputil.ProxyRequest) { r.Out.URL.RawQuery = r.In.URL.RawQuery },
		Transport:      s.Transport,
		FlushInterval:  -1,
		ModifyResponse: s.inspect,
		ErrorHandler:   s.fail,
		ErrorLog:       log.New(io.Discard, "", 0),
	}).ServeHTTP(w, httpstream.KeepBody(r))
}

// inspect filters a response of the program, and reports an error of a controller.
func (s *Service) inspect(resp *http.Response) error {
	code := resp.Header.Get(wire.ServiceErrorHeader)
	if code == "" {
		s.report("")
		s.Filter(resp.Header)
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxRefusal))
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return err
	}
	var refusal struct{ Message string }       // the type of "error" depends on the client
	if json.Unmarshal(body, &refusal) == nil { // the response to HEAD has no body
		s.report(refusal.Message)
		body = errorBody(resp.Request, resp.Header, resp.StatusCode, wire.Error{Code: code, Message: refusal.Message})
		resp.Header.Set("Content-Length", strconv.Itoa(len(body)))
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return nil
}

// fail responds if no controller has.
func (s *Service) fail(w http.ResponseWriter, r *http.Request, err error) {
	if r.Context().Err() != nil {
		panic(http.ErrAbortHandler) // an empty response would look like a success
	}
	status, e := http.StatusBadGateway, wire.Error{Code: wire.CodeRequestCut, Message: failure.Text(err)}
	if errors.Is(err, client.ErrUnreachable) && !errors.Is(err, client.ErrRequestCut) {
		status, e.Code = http.StatusServiceUnavailable, wire.CodeNoLeader
	}
	s.report(e.Message)
	w.Header().Set(wire.ServiceErrorHeader, e.Code)
	body := errorBody(r, w.Header(), status, e)
	w.WriteHeader(status)
	_, _ = w.Write(body) // the client is gone if this fails
}

// errorBody returns an error as text for the window of a browser, and otherwise as JSON. It sets the headers for it.
func errorBody(r *http.Request, h http.Header, status int, e wire.Error) []byte {
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	if r.Method != http.MethodGet || !strings.Contains(r.Header.Get("Accept"), "text/html") {
		h.Set("Content-Type", "application/json")
		return e.ServiceBody(r.UserAgent())
	}
	h.Set("Content-Type", "text/plain; charset=utf-8")
	if status != http.StatusServiceUnavailable {
		return fmt.Appendf(nil, "rc: %s\n", e.Message)
	}
	h.Set("Refresh", reloadSeconds)
	return fmt.Appendf(nil, "rc: %s\n\nThis page reloads until the service responds.\n", e.Message)
}

// report prints a problem, unless it is the last one.
func (s *Service) report(problem string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != problem && problem != "" {
		s.Logf("%s", problem)
	}
	s.last = problem
}

// Run calls serve with a context that ends when the service is removed or the token is refused, and returns
// the first cause of the end. known is the result of Callable; if it is nil, the service is not watched.
func (s *Service) Run(ctx context.Context, c *client.Client, known *wire.Service, serve func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	var following sync.WaitGroup
	if known != nil {
		following.Go(func() { stop(s.follow(ctx, c, known)) })
	}
	stop(serve(ctx))
	following.Wait()
	return context.Cause(ctx)
}

// follow prints each change of the state of the service, from known on. It returns when ctx ends, the token is
// refused, or the service is removed. A service of another owner must not get the requests of a browser that is still open.
func (s *Service) follow(ctx context.Context, c *client.Client, known *wire.Service) error {
	if known.State != model.ServiceReady.String() {
		s.Logf("%s", stateText(known))
	}
	var since client.Since
	for {
		now, index, err := c.ServiceSince(ctx, s.Name, since)
		switch {
		case errors.Is(err, client.ErrNotFound), err == nil && now.Owner != known.Owner:
			return failure.NotFound(fmt.Sprintf("service %q was removed", s.Name))
		case errors.Is(err, client.ErrForbidden):
			return err
		case err == nil: // requests report an outage
			if now.State != known.State {
				s.Logf("%s", stateText(now))
			}
			known, since.Index = now, index
		}
		if err := clock.Sleep(ctx, followPause); err != nil {
			return err
		}
	}
}

// stateText returns the state of a service, and what it means for requests.
func stateText(s *wire.Service) string {
	text := "service " + s.Name + " is " + s.State
	if s.State == model.ServiceFailed.String() {
		text = "service " + s.Name + " has failed"
	}
	if stop := describe.ServiceStop(s); stop != "" {
		text = stop
	} else if s.Reason != "" {
		text += ": " + oldtext.Reword(s.Reason)
	}
	switch s.State {
	case model.ServiceSleeping.String():
		text += "; the next request wakes it"
	case model.ServiceStopped.String(), model.ServiceFailed.String():
		text += "; its owner can run: rc service start " + s.Name
	}
	return text
}
