package job

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/failure"
	"rcd/model"
	"rcd/wire"
)

func TestOnlyUnsupportedDroppableOptionsAreDropped(t *testing.T) {
	for _, name := range []string{"HOME", "XDG_CACHE_HOME"} {
		t.Setenv(name, t.TempDir())
	}
	// --name plays a droppable option from a later release.
	original := droppableOptions
	t.Cleanup(func() { droppableOptions = original })
	droppableOptions = append(slices.Clone(original), droppableOption{
		flag: "--name", level: 8,
		isSet: func(o client.SubmitOptions) bool { return o.Name != "" },
		drop:  func(o *client.SubmitOptions) { o.Name = "" },
	})
	const held, invalid = "feature_not_supported", "bad_request"
	statuses := map[string]int{held: http.StatusConflict, invalid: http.StatusBadRequest, "limit_exceeded": http.StatusBadRequest}

	for name, tc := range map[string]struct {
		level   int    // that the cluster reports; 0: the read fails
		accepts int    // the highest level whose options the leader accepts
		code    string // of its rejections
		dropped string // "": the submission fails
	}{
		"held level":              {6, 6, held, "--mirror-home --mirror --name"},
		"older leader":            {6, 6, invalid, "--mirror-home --mirror --name"},
		"only the newer option":   {7, 7, held, "--mirror-home --name"},
		"setup is never dropped":  {5, 5, held, ""},
		"supported, but invalid":  {8, 6, invalid, ""},
		"another code with 400":   {6, 6, "limit_exceeded", ""},
		"the level is unreadable": {0, 6, invalid, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := clientOf(t, 0, func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				var in wire.SubmitRequest
				switch {
				case r.URL.Path == "/v1/members" && tc.level > 0:
					_, _ = fmt.Fprintf(w, `{"feature_level": %d}`, tc.level)
				case json.NewDecoder(r.Body).Decode(&in) != nil:
					w.WriteHeader(http.StatusForbidden)
					_, _ = fmt.Fprint(w, `{"error": "forbidden"}`)
				case in.Setup != "" && tc.accepts < 6, in.Mirror != nil && tc.accepts < 7, in.Name != "" && tc.accepts < 8,
					in.Mirror != nil && in.Mirror.Home != "" && tc.accepts < 8:
					w.WriteHeader(statuses[tc.code])
					_, _ = fmt.Fprintf(w, `{"error": %q}`, tc.code)
				default:
					_ = json.NewEncoder(w).Encode(wire.Job{ID: "j-1", Mirror: in.Mirror})
				}
			})
			var dropped []string
			r := Cluster{Client: c, Events: func(e Event) {
				if warning, ok := e.(Warning); ok {
					dropped = append(dropped, strings.Fields(warning.Text)[0])
				}
			}}.Track(t.Context(), "ann")
			err := r.submitWithFallback(WithSync(client.SubmitOptions{
				Submitter: "ann", DeviceID: "box:gpu0", Command: []string{"true"},
				Setup: "make", Name: "train", Mirror: &model.Mirror{Path: "/project", Home: "/home/ann"},
			}, "."))
			if got := strings.Join(dropped, " "); got != tc.dropped {
				t.Errorf("warnings for %q, want %q", got, tc.dropped)
			}
			switch {
			case tc.dropped == "":
				if !failure.HasCode(err, tc.code) {
					t.Errorf("got %v, want the code %s", err, tc.code)
				}
			case err != nil:
				t.Error(err)
			case (r.Job.Mirror == nil) != slices.Contains(dropped, "--mirror"):
				t.Errorf("the job's mirror is %v after warnings for %q", r.Job.Mirror, dropped)
			}
		})
	}
}
