package job

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/config"
	"rcd/cmd/rc/internal/volumeentry"
	"rcd/model"
	"rcd/wire"
)

func TestAnOlderClusterNeverGetsAJobWithoutItsVolumes(t *testing.T) {
	for code, status := range map[string]int{"feature_not_supported": http.StatusConflict, "bad_request": http.StatusBadRequest} {
		c := clientOf(t, 0, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if r.URL.Path == "/v1/members" {
				_, _ = fmt.Fprint(w, `{"feature_level": 6}`)
				return
			}
			if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), `"volumes"`) {
				t.Errorf("submitted without volumes: %s", body)
			}
			w.WriteHeader(status)
			_, _ = fmt.Fprintf(w, `{"error": %q}`, code)
		})
		err := Cluster{Client: c}.Track(t.Context(), "ann").submitWithFallback(WithSync(client.SubmitOptions{
			Submitter: "ann", DeviceID: "box:gpu0", Command: []string{"true"},
			Mirror: &model.Mirror{Path: "/project"}, Volumes: model.Volumes{{Path: "out", Dir: "/out"}},
		}, "."))
		if !strings.Contains(fmt.Sprint(err), "volumes require") {
			t.Errorf("%s: got %v, want an error about volumes", code, err)
		}
	}
}

func TestARepeatGetsOnlyTheProjectVolumesThatChanged(t *testing.T) {
	r := Cluster{ProjectVolumes: func(config.Config, string) (model.Volumes, volumeentry.Sources, error) {
		return model.Volumes{{Path: "omitted", Dir: "/a"}, {Path: "overridden", Dir: "/b"}, {Path: "new", Dir: "/c"}}, nil, nil
	}}.Track(t.Context(), "ann")
	r.Files = t.TempDir()
	again := &Again{origin: origin{Volumes: []string{"omitted=/a", "overridden=/b"}}}
	err := r.inheritVolumes(again, &wire.Job{Volumes: model.Volumes{{Path: "overridden", Dir: "/mine"}}})
	if got, want := volumeentry.List(r.Volumes), "overridden=/mine, new=/c"; err != nil || got != want {
		t.Errorf("got %s and %v, want %s", got, err, want)
	}
}
