package metrics

import (
	"bufio"
	"cmp"
	"encoding/json"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// other is the route label for a request that matches no pattern, and the reason label for a
// rejection without an error code.
const other = "other"

// Requests measures HTTP requests by route, which is their pattern in an http.ServeMux. No label
// contains text from a client, so the number of series is bounded.
type Requests struct {
	total, rejected *prometheus.CounterVec
	latency         *prometheus.HistogramVec
}

// Requests adds the metrics of HTTP requests.
func (s *Set) Requests() *Requests {
	q := &Requests{
		total: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "rc_http_requests_total", Help: "Completed requests, by route and HTTP status.",
		}, []string{"route", "status"}),
		rejected: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "rc_http_rejections_total", Help: "Requests rejected with status 429 or 503, by route and error code.",
		}, []string{"route", "reason"}),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "rc_http_request_seconds", Help: "Time until the response began. Excludes rejections, long polls, streams and file transfers.",
			Buckets: []float64{0.005, 0.025, 0.1, 0.25, 0.5, 1, 2.5, 5},
		}, []string{"route"}),
	}
	q.rejected.WithLabelValues(other, other) // so that graphs show 0 instead of no data
	s.registry.MustRegister(q.total, q.rejected, q.latency)
	return q
}

// Measure serves a request with next, and counts the request when it ends. next must pass r itself,
// not a copy, to its ServeMux, which sets r.Pattern. Afterward, waits reports whether the client
// chose the request's duration, as in a long poll. No latency is recorded for such a request.
func (q *Requests) Measure(w http.ResponseWriter, r *http.Request, next http.Handler, waits func(*http.Request) bool) {
	out := &response{ResponseWriter: w, began: time.Now()}
	unwritten := http.StatusInternalServerError // if next panics
	defer func() {
		out.begin(unwritten)
		route := cmp.Or(r.Pattern, other)
		q.total.WithLabelValues(route, strconv.Itoa(out.status)).Inc()
		switch {
		case out.isRejection() && r.Context().Err() != nil: // canceled by the client, so not a sign of overload
		case out.isRejection():
			q.rejected.WithLabelValues(route, cmp.Or(out.code, other)).Inc()
		case out.isDocument && !waits(r):
			q.latency.WithLabelValues(route).Observe(out.latency.Seconds())
		}
	}()
	next.ServeHTTP(out, r)
	unwritten = http.StatusOK
}

// response records how a response begins.
type response struct {
	http.ResponseWriter
	began time.Time

	status     int // 0 until the response begins
	latency    time.Duration
	isDocument bool   // the body is JSON, a page or empty, and not a stream or a file
	code       string // the error code, if the request was rejected
}

func (w *response) begin(status int) {
	if w.status != 0 {
		return
	}
	w.status, w.latency = status, time.Since(w.began)
	if status != http.StatusSwitchingProtocols {
		media, _, _ := strings.Cut(w.Header().Get("Content-Type"), ";")
		w.isDocument = media == "" || media == "application/json" || media == "text/html"
	}
}

func (w *response) isRejection() bool {
	return w.status == http.StatusServiceUnavailable || w.status == http.StatusTooManyRequests
}

// WriteHeader implements http.ResponseWriter. Another goroutine may call it with status 102 to
// signal progress, which does not count as the start of the response.
func (w *response) WriteHeader(status int) {
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		w.begin(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter. It reads a rejection's error code from the body, so that it
// also finds the code in a response forwarded from the leader.
func (w *response) Write(p []byte) (int, error) {
	w.begin(http.StatusOK)
	if w.isRejection() && w.code == "" {
		var body struct {
			Code string `json:"error"`
		}
		_ = json.Unmarshal(p, &body) // an HTML error page has no code
		w.code = cmp.Or(body.Code, other)
	}
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (w *response) Flush() { _ = w.FlushError() }

// FlushError is Flush for an http.ResponseController.
func (w *response) FlushError() error {
	w.begin(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Hijack implements http.Hijacker.
func (w *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffer, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.begin(http.StatusSwitchingProtocols)
	}
	return conn, buffer, err
}

// Unwrap gives an http.ResponseController access to deadlines.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }
