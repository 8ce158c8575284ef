package e2e

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// hooks is a receiver that ignores repeated webhooks by their ID, as docs/reference/webhooks.md recommends.
type hooks struct {
	mu       sync.Mutex // guards what follows
	down     bool
	ids      map[string]bool
	received []string // event and reason, without repetitions, in the order of arrival
	jobs     []string // the same webhooks: event and job
	texts    []string // the same webhooks: text
	repeated int
	bad      []string
}

const webhookSecret = "e2e-webhook-secret"

func (h *hooks) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil || h.down {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	fmt.Fprintf(mac, "%s.%s", r.Header.Get("Rc-Webhook-Timestamp"), body)
	if want := "sha256=" + hex.EncodeToString(mac.Sum(nil)); r.Header.Get("Rc-Webhook-Signature") != want {
		h.bad = append(h.bad, fmt.Sprintf("signature of %s", body))
	}
	var hook struct{ Event, Reason, Index, Job, Text string }
	if err := json.Unmarshal(body, &hook); err != nil {
		h.bad = append(h.bad, err.Error())
	}
	if id := r.Header.Get("Rc-Webhook-Id"); h.ids[id] {
		h.repeated++
	} else {
		h.ids[id] = true
		h.received = append(h.received, hook.Event+" "+hook.Reason)
		h.jobs = append(h.jobs, hook.Event+" "+hook.Job)
		h.texts = append(h.texts, hook.Text)
	}
}

func (h *hooks) setDown(down bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.down = down
}

// A device is reported as faulty many times, while leaders are killed, then all controllers at
// once, and the receiver is sometimes down. Every fault must arrive, in order, and once for a
// receiver that checks the IDs.
func TestWebhooksHaveNoGapAcrossKilledLeaders(t *testing.T) {
	t.Parallel()
	h := &hooks{ids: map[string]bool{}}
	receiver := httptest.NewServer(h)
	defer receiver.Close()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, Env: []string{
		"RC_WEBHOOK_URL=" + receiver.URL, "RC_WEBHOOK_SECRET=" + webhookSecret,
	}})
	const faults = 40
	var want []string
	fault := func() {
		t.Helper()
		detail := fmt.Sprintf("XID %02d", len(want))
		c.Eventually("accepted fault", func() error {
			status, body, err := c.Do(c.Leader(), http.MethodPost, "/v1/devices/box:gpu0/fault", "", fmt.Appendf(nil, `{"reason":%q}`, detail))
			if err == nil && status/100 != 2 {
				err = fmt.Errorf("%d %s", status, body)
			}
			return err
		})
		want = append(want, "device_unhealthy "+detail)
	}
	for i := range faults {
		h.setDown(i%20 >= 12)
		fault()
		switch i {
		case 5, 14, 25: // 14: while the receiver is down
			leader := c.Leader()
			leader.End(syscall.SIGKILL)
			fault() // reported after the leader was killed
			leader.Start(t)
			c.WaitVoters()
		case 35: // the receiver is down again
			for _, n := range c.Nodes {
				n.End(syscall.SIGKILL)
			}
			for _, n := range c.Nodes {
				n.Start(t)
			}
			c.Leader()
		}
	}
	h.setDown(false)
	c.Eventually("the last webhook", func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if n := len(h.received); n < len(want) {
			return fmt.Errorf("%d of %d were received", n, len(want))
		}
		return nil
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	if got := strings.Join(h.received, "\n"); got != strings.Join(want, "\n") {
		t.Errorf("received\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}
	if len(h.bad) > 0 {
		t.Errorf("bad webhooks: %q", h.bad)
	}
	t.Logf("%d webhooks, %d of them received twice", len(h.received), h.repeated)
}

// Jobs wait for a held device, run and end, while leaders are killed and the receiver is sometimes down.
// Their submitter must be notified of each start and each end, once and in this order.
func TestNotificationsArriveAcrossKilledLeaders(t *testing.T) {
	t.Parallel()
	h := &hooks{ids: map[string]bool{}}
	receiver := httptest.NewServer(h)
	defer receiver.Close()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, Env: []string{
		"RC_WEBHOOK_URL=" + receiver.URL, "RC_WEBHOOK_SECRET=" + webhookSecret,
	}})
	kill := func() {
		t.Helper()
		leader := c.Leader()
		leader.End(syscall.SIGKILL)
		c.Leader()
		leader.Start(t)
		c.WaitVoters()
	}
	hold := c.submit("hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--detach")
	dir := c.SharedDir()
	var jobs, want []string
	for i := range 4 {
		// A job that ends before its start was reported would have only one notification.
		script := fmt.Sprintf("until [ -e %s/%d ]; do sleep 0.1; done; exit %[2]d", dir, i+1)
		job := c.submit("run", "-d", "box:gpu0", "--notify=ann,U024BE7LH", "--detach", "--", "sh", "-c", script)
		jobs, want = append(jobs, job), append(want, "job_started "+job, "job_ended "+job)
	}
	kill()
	c.MustRC("release", hold)
	for i, job := range jobs {
		h.setDown(i == 1)
		c.state(job, "running")
		if i == 1 {
			kill()
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i+1)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if i == 2 {
			kill()
		}
	}
	c.Eventually("last notification", func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if len(h.jobs) < len(want) {
			return fmt.Errorf("received %q", h.jobs)
		}
		return nil
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Equal(h.jobs, want) {
		t.Errorf("received\n%q\nwant\n%q", h.jobs, want)
	}
	if last := h.texts[len(h.texts)-1]; !strings.HasPrefix(last, "@ann <@U024BE7LH> ann@") || !strings.Contains(last, "failed with exit code 4") {
		t.Errorf("the last text is %q", last)
	}
	if len(h.bad) > 0 {
		t.Errorf("bad webhooks: %q", h.bad)
	}
	t.Logf("%d webhooks, %d of them received twice; the last: %s", len(h.jobs), h.repeated, h.texts[len(h.texts)-1])
}

func TestTheChatHearsOfADeadControllerAndOfItsReturn(t *testing.T) {
	t.Parallel()
	h := &hooks{ids: map[string]bool{}}
	receiver := httptest.NewServer(h)
	defer receiver.Close()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, Env: []string{"RC_WEBHOOK_URL=" + receiver.URL}})
	c.MustRC("settings", "unknown_silence_ms", "9s")
	c.MustRC("settings", "write_off_after_ms", "10s")
	dead := c.Leader()
	hears := func(want ...string) {
		c.Eventually("the messages", func() error {
			h.mu.Lock()
			defer h.mu.Unlock()
			got := slices.DeleteFunc(slices.Clone(h.texts), func(text string) bool { return !strings.Contains(text, "controller "+dead.ID) })
			if !slices.EqualFunc(got, want, strings.Contains) {
				return fmt.Errorf("got %q, want %q", h.texts, want)
			}
			return nil
		})
	}
	dead.End(syscall.SIGKILL)
	hears("systemctl status rcd-serve")
	c.UntilRC("raft", "transfer")
	dead.Start(t)
	hears("unreachable", "resolved")
}
