package job

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/wire"
)

func TestRepeatRefusesChangesThatAStoredScriptWouldNotFollow(t *testing.T) {
	script, env := BatchCommand("job.sh"), map[string]string{"A": "b"}
	for name, c := range map[string]struct {
		command []string
		files   string
		changes client.AgainOptions
		refused bool
	}{
		"files":           {script, ".", client.AgainOptions{}, true},
		"directory":       {script, "", client.AgainOptions{Cwd: new("/tmp")}, true},
		"variable":        {script, "", client.AgainOptions{Env: env}, true},
		"unset variable":  {script, "", client.AgainOptions{UnsetEnv: []string{"A"}}, true},
		"image":           {script, "", client.AgainOptions{Image: new("other")}, true},
		"devices":         {script, "", client.AgainOptions{GPUs: new(2), Env: map[string]string{}}, false},
		"another command": {script, ".", client.AgainOptions{Command: []string{"true"}}, false},
		"ordinary job":    {[]string{"rc", "ps"}, ".", client.AgainOptions{Env: env}, false},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				_ = json.NewEncoder(w).Encode(wire.JobView{Job: wire.Job{ID: "j-1", Command: c.command}})
			}))
			defer server.Close()
			api, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "token"})
			if err != nil {
				t.Fatal(err)
			}
			defer api.Close()
			r := Cluster{Client: api}.Track(t.Context(), "ann")
			r.Files = c.files
			_, _, err = r.Repeat(&Again{ID: "j-1", Changes: c.changes})
			if _, usage := errors.AsType[*failure.Usage](err); usage != c.refused || (!usage && err != nil) {
				t.Errorf("got %v, want a refusal: %v", err, c.refused)
			}
		})
	}
}
