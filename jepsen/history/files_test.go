package history

import "testing"

func TestAJobMustFindTheFilesOfItsSubmit(t *testing.T) {
	for name, c := range map[string]struct {
		code  string
		found map[string]string
		want  string
	}{
		"the same":    {"exited", map[string]string{"a": "1", "b": "2"}, ""},
		"edited":      {"exited", map[string]string{"a": "1", "b": "3"}, `["b"]`},
		"missing":     {"exited", map[string]string{"b": "2"}, `["a"]`},
		"one more":    {"exited", map[string]string{"a": "1", "b": "2", "c": "3"}, `["c"]`},
		"none":        {"exited", nil, `["a" "b"]`},
		"interrupted": {"supervisor_died", map[string]string{"a": "1"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := &History{
				Submits: []Submit{{Mark: "m", Files: map[string]string{"a": "1", "b": "2"}}},
				Jobs:    []Job{{ID: "j-1", Mark: "m", Code: c.code, Files: c.found}},
			}
			wantViolation(t, checkFiles(h), c.want)
		})
	}
}
