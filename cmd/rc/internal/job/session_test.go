package job

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestAJobWithASessionIsNotReportedToContinue(t *testing.T) {
	c := clientOf(t, 0, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(wire.HeaderInstance, "c1")
		w.Header().Set(wire.HeaderVersion, "0.11.0")
		w.WriteHeader(http.StatusUnauthorized)
	})
	for session, want := range map[time.Duration]string{0: "continues", 20 * time.Second: "stopped after 20s"} {
		r := Cluster{Client: c}.Track(t.Context(), "ann")
		r.Job, r.Session = &wire.Job{ID: "j-1", State: "running"}, session
		for _, err := range []error{r.AwaitEnd(), r.WatchHold(false)} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("session of %v: %v, want %q", session, err, want)
			}
		}
	}
}
