package job

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestOlderHostsGetAWarningAboutTheHome(t *testing.T) {
	for protocol, want := range map[int]bool{9: true, 10: false} {
		c := Cluster{Client: clientOf(t, 0, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = fmt.Fprintf(w, `{"labels": [{"key": %q, "value": "%d"}]}`, model.ProtocolLabel, protocol)
		})}
		text := c.OldHostText(t.Context(), &wire.Job{DeviceID: "box:gpu0", Mirror: &model.Mirror{Home: "/home/ann"}})
		if strings.Contains(text, "--mirror-home") != want {
			t.Errorf("protocol %d: got %q, want a warning: %v", protocol, text, want)
		}
	}
}
