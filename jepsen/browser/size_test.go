package browser

import (
	"fmt"
	"io"
	"net/http"
	"syscall"
	"testing"
	"time"

	"rcd/model"
)

// largeLab has 504 GPUs and 10,000 jobs of the last 12 hours.
func largeLab(t testing.TB) *lab {
	var hosts []labHost
	for i := range 63 {
		hosts = append(hosts, labHost{fmt.Sprintf("node%02d", i), 8, h200, 143771})
	}
	return newLab(t, hosts, 12*time.Hour, 10_000, 25*time.Minute)
}

// fetch returns the number of bytes of a page as a browser receives them.
func fetch(t testing.TB, address string) int64 {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept-Encoding", "gzip")
	resp, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	n, err := io.Copy(io.Discard, resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", address, resp.Status, err)
	}
	return n
}

// paths returns the address of each page by name, with a running job and its device.
func (l *lab) paths(t testing.TB) map[string]string {
	for _, j := range l.machine.View().Active() {
		if j.Submitter == "ann" && j.Kind != model.KindHold {
			return map[string]string{
				"overview": "/", "overview of 24 hours": "/?back=24h", "jobs": "/jobs", "search": "/jobs?q=evaluate", "job": "/jobs/" + j.ID(), "devices": "/devices",
				"device": "/devices/" + j.Devices[0], "host": "/hosts/" + j.Host, "user": "/users/ann", "usage": "/usage", "cluster": "/cluster", "hold": "/holds/new",
			}
		}
	}
	t.Fatal("ann has no running job")
	return nil
}

// TestPagesOfALargeClusterAreSmall: a page must also load over a slow connection.
func TestPagesOfALargeClusterAreSmall(t *testing.T) {
	l := largeLab(t)
	origin := l.serve(t)
	for name, path := range l.paths(t) {
		n := fetch(t, origin+path)
		if t.Logf("%s: %d bytes", name, n); n > 200_000 {
			t.Errorf("%s has %d bytes", name, n)
		}
	}
}

// BenchmarkPages measures each page of a large cluster, from the request to the last byte. The aim is 100 ms. The
// time of the processors is comparable while the machine has other work.
func BenchmarkPages(b *testing.B) {
	l := largeLab(b)
	origin := l.serve(b)
	for name, path := range l.paths(b) {
		b.Run(name, func(b *testing.B) {
			began, n := processorTime(b), 0
			for b.Loop() {
				b.ReportMetric(float64(fetch(b, origin+path)), "bytes")
				n++
			}
			b.ReportMetric(float64((processorTime(b)-began).Milliseconds())/float64(n), "cpu-ms/op")
		})
	}
}

// processorTime returns the processor time that this process has used.
func processorTime(b *testing.B) time.Duration {
	var use syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &use); err != nil {
		b.Fatal(err)
	}
	return time.Duration(use.Utime.Nano() + use.Stime.Nano())
}
